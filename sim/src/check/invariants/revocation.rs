//! Once its revocation is acknowledged, a token writes nothing and reads nothing newer, and it leaves the caches in time.

use super::progress::{ELECTIONS, REROUTE};
use crate::check::server::{ClusterChecker, Truth, seconds};
use crate::check::{Finding, Map};
use crate::engine::fact::{Moment, ServerFact, TokenUse};
use crate::scenario::Nanos;

#[derive(Debug, Default)]
pub(super) struct Checker {
    /// When the revocation of each token was acknowledged.
    revoked: Map<u32, Nanos>,
}

impl ClusterChecker for Checker {
    fn observe(
        &mut self,
        Moment { at, node }: Moment,
        fact: &ServerFact,
        truth: &Truth,
        finding: &mut Finding,
    ) {
        let ServerFact::Token { token, began, used } = *fact else { return };
        if !truth.is_in_history(began) {
            return;
        }
        if used == TokenUse::Revoked {
            self.revoked.entry(token).or_insert(at);
        }
        let Some(&revoked) = self.revoked.get(&token) else { return };
        let limit = truth.plan.token_ttl().unwrap_or(0) + REROUTE + ELECTIONS * truth.plan.election;
        let deed = match used {
            TokenUse::Denied => return finding.exercise(),
            TokenUse::Wrote if began > revoked => "writes",
            TokenUse::Read { is_stale: false, .. } if began > revoked => "reads consistently",
            TokenUse::Read { written, .. } if written > revoked => "reads a later value",
            TokenUse::Admitted
                if truth
                    .host(node)
                    .served_since
                    .is_some_and(|since| began > since.max(revoked) + limit) =>
            {
                "is accepted by the agent"
            }
            TokenUse::Revoked | TokenUse::Wrote | TokenUse::Read { .. } | TokenUse::Admitted => {
                return;
            }
        };
        finding.violate(at, || {
            let (host, after) = (truth.name(node), seconds(at - revoked));
            format!(
                "token {} {deed} on {host}, {after} after its revocation was acknowledged",
                token + 1
            )
        });
    }

    /// A restore revives the tokens of its backup.
    fn reset(&mut self) {
        self.revoked.clear();
    }
}

#[cfg(test)]
mod tests {
    use uwasa_core::time::SECOND;

    use super::*;
    use crate::check::server::testing::Stand;

    #[test]
    fn each_use_of_a_revoked_token_has_its_bound() {
        let read =
            |is_stale, written: Nanos| TokenUse::Read { is_stale, written: written * SECOND };
        for (began, used, deed) in [
            (9, TokenUse::Wrote, ""),
            (11, TokenUse::Wrote, "writes"),
            (11, read(false, 1), "reads consistently"),
            (50, read(true, 9), ""),
            (11, read(true, 11), "reads a later value"),
            (39, TokenUse::Admitted, ""),
            (41, TokenUse::Admitted, "is accepted"),
        ] {
            let mut stand = Stand::new("revocation");
            stand.serve(0).observe(
                10,
                3,
                &ServerFact::Token { token: 0, began: SECOND, used: TokenUse::Revoked },
            );
            let found = stand
                .observe(60, 3, &ServerFact::Token { token: 0, began: began * SECOND, used })
                .first();
            assert!(
                found.contains(deed) && found.is_empty() == deed.is_empty(),
                "{began} {used:?}: {found}"
            );
        }
    }
}
