//! The user events of all seeds, by name.

use uwasa_core::collections::Order as _;
use uwasa_sim_base::{grouped, reached, seconds};
use uwasa_sim_engine::results::cut_events::{Fate, fates};
use uwasa_sim_engine::results::metrics::EventSpread;
use uwasa_sim_engine::results::statistic::Statistic;
use uwasa_sim_scenario::Nanos;
use uwasa_sim_summary::PoolSummary;

/// One event of one seed.
pub(super) struct Sending<'a> {
    pub(super) event: &'a EventSpread,
    pub(super) fate: Fate,
}

impl Sending<'_> {
    /// Until it had reached this share of the live nodes. Those from which a cut holds it back do not count.
    pub(super) fn time(&self, permille: u32) -> Option<Nanos> {
        self.share_of(self.received().unwrap_or(&self.event.delays), permille)
    }

    /// The same until the nodes had run their handlers, which is later for a coalesced event.
    pub(super) fn time_to_handlers(&self, permille: u32) -> Option<Nanos> {
        self.share_of(&self.event.delays, permille)
    }

    /// Whether only the times of the handlers are known, as for a coalesced event in a real run.
    pub(super) fn hides_receipt(&self) -> bool {
        self.event.coalescing.is_some() && self.received().is_none()
    }

    fn received(&self) -> Option<&[Nanos]> {
        self.event.coalescing.as_ref()?.received.as_deref()
    }

    fn share_of(&self, delays: &[Nanos], permille: u32) -> Option<Nanos> {
        let this_side = u32::try_from(delays.len()).ok().filter(|_| self.fate == Fate::HeldBack);
        reached(delays, this_side.unwrap_or(self.event.audience), permille)
    }
}

/// Seed by seed, in order of sending.
pub(super) fn sendings<'a>(pool: &'a PoolSummary<'_>) -> Vec<Sending<'a>> {
    let all = pool.results.iter().flat_map(|it| it.events.iter().zip(fates(pool.scenario, it)));
    all.map(|(event, fate)| Sending { event, fate }).collect()
}

/// The events of one name.
pub(super) struct Named<'a> {
    pub(super) name: &'a str,
    /// Of those that have arrived or are lost: the time until all live nodes had them.
    times: Statistic,
    /// Of those that a cut holds back: the time until they had come as far as they could.
    held_back: Statistic,
    /// Of the coalesced ones: the time until the nodes had run their handlers.
    handlers: Statistic,
    /// How many of them a newer event has replaced on some node.
    replaced: usize,
    pub(super) travelling: usize,
    hides_receipt: bool,
}

impl Named<'_> {
    pub(super) const fn lost(&self) -> usize {
        self.times.quantiles().never
    }

    pub(super) const fn is_coalesced(&self) -> bool {
        self.handlers.quantiles().seeds > 0
    }

    pub(super) fn in_words(&self) -> String {
        self.words(0)
    }

    /// The same without a time for the events that no cut holds back, if all of those are lost.
    pub(super) fn in_brief(&self) -> String {
        self.words(self.lost())
    }

    /// The time of the events that no cut holds back is given if there are more than `least`.
    fn words(&self, least: usize) -> String {
        let [free, held] = [&self.times, &self.held_back].map(|it| it.quantiles().seeds);
        let [sent, lost] =
            [free + held + self.travelling, self.lost()].map(|it| grouped(it as u64));
        let mut text = format!("{sent} sent, {lost} lost");
        if self.travelling > 0 {
            text += &format!(", {} still travelling at the end", grouped(self.travelling as u64));
        }
        if self.replaced > 0 {
            text += &format!(", {} replaced by a newer one", grouped(self.replaced as u64));
        }
        if free > least && !self.hides_receipt {
            text += &format!("; until all live nodes had it: {}", self.times.range(3, " s"));
        }
        if held > 0 {
            let (held, times) = (grouped(held as u64), self.held_back.range(3, " s"));
            text += &format!("; {held} still held back by a cut; until their side had it: {times}");
        }
        if self.is_coalesced() {
            let times = self.handlers.range(3, " s");
            text += &format!("; until all handlers ran, which expectations judge: {times}");
        }
        text
    }
}

/// Names with lost events come first, then the order is that of sending.
pub(super) fn by_name<'a>(pool: &'a PoolSummary<'_>) -> Vec<Named<'a>> {
    // A map would add more code to this unoptimized crate.
    let mut events = Vec::from_iter(sendings(pool).into_iter().enumerate());
    events.order_by_key(|(index, it)| (it.event.name.as_str(), *index));
    let mut all = Vec::new();
    for same in events.chunk_by(|one, other| one.1.event.name == other.1.event.name) {
        let [times, held_back] =
            [&[Fate::Arrived, Fate::Lost][..], &[Fate::HeldBack]].map(|fates| {
                let chosen = same.iter().filter(|(_, it)| fates.contains(&it.fate));
                Statistic::of(&mut chosen.map(|(_, it)| it.time(1_000).map(seconds).into()))
            });
        let coalesced =
            || same.iter().filter_map(|(_, it)| Some((it, it.event.coalescing.as_ref()?)));
        let named = Named {
            name: &same[0].1.event.name,
            times,
            held_back,
            handlers: Statistic::of(
                &mut coalesced().map(|it| it.0.time_to_handlers(1_000).map(seconds).into()),
            ),
            replaced: coalesced().filter(|it| it.1.replaced > 0).count(),
            travelling: same.iter().filter(|it| it.1.fate == Fate::Travelling).count(),
            hides_receipt: same.iter().all(|(_, it)| it.hides_receipt()),
        };
        all.push((same[0].0, named));
    }
    all.order_by_key(|(index, it)| (it.lost() == 0, *index));
    all.into_iter().map(|(_, it)| it).collect()
}
