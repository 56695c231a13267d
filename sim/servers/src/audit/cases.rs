//! The troubles and the healthy look-alikes of `sim audit doctor`.

use uwasa_consul_core::doctor::Code::{
    CertificateExpires, ClientsLost, ClockSkew, DuplicateNodeId, GossipBlocked, MemberFailed,
    NoLeader, NotJoined, ResourceLow, ServerDiverged, ServerPortBlocked, ServerSlow,
    SettingsDiffer, SyncRefused, TlsRefused, TooFewVoters, TwoClusters, WritesFail,
};
use uwasa_consul_core::doctor::{Certificate, CertificateKind, Resource};

use super::{Case, DELAY, START};

/// A name, and what plants the case.
type Kind = (&'static str, fn(&mut Case));

const DAY: u64 = 24 * 3_600;
const ACLS: &str = "acl = { agent_tokens = true }\n";

/// The command may run at any moment of a look-alike, also while it is under way.
fn at_any_time(case: &mut Case, kind: &str, keys: &str) {
    case.block(kind, 0, keys);
    case.asked_between = (START, START + DELAY);
}

/// The token of a client's service loses its rights, and then the service's check changes. Returns the client.
fn refuse_service(case: &mut Case, lasts: &str) -> u64 {
    let client = case.client();
    let service =
        format!("name = 'web', on = 'host{client}', token = true, check = {{ interval = '1s' }}");
    case.keys.push_str(&format!("{ACLS}service = [{{ {service} }}]\n"));
    case.block("fault", 0, &format!("revoke_token = 'host{client}'\nservice = 'web'\n{lasts}"));
    case.block("fault", 2, "fail_service = 'web'");
    client
}

pub(super) const LOOK_ALIKES: &[Kind] = &[
    ("nothing happens", |case| case.asked_between = (START, START + 5)),
    ("a client crashes", |case| {
        let client = case.client();
        at_any_time(case, "fault", &format!("crash = 'host{client}'"));
    }),
    ("a client leaves", |case| {
        let client = case.client();
        case.spared.push(client);
        at_any_time(case, "work", &format!("terminate = 'host{client}'"));
    }),
    ("a client fails twice", |case| {
        let client = case.client();
        for after in [0, 25] {
            case.block("fault", after, &format!("for = '20s'\ncrash = 'host{client}'"));
        }
        case.asked_between = (START + 25 + DELAY, START + 30 + DELAY);
    }),
    ("a server is added", |case| {
        case.spared.push(case.spare());
        at_any_time(case, "fault", &format!("add_server = 'host{}'", case.spare()));
    }),
    ("the servers restart in turn", |case| {
        case.spared.extend(1..=case.servers);
        at_any_time(
            case,
            "fault",
            &format!("restart = 'host1..host{}'\nevery = '6s'", case.servers),
        );
    }),
    ("the leader hands over", |case| {
        at_any_time(case, "work", "transfer_leader = 'follower'");
        case.asked_between.1 = START + 2;
    }),
    ("the gossip key is rotated", |case| {
        let [old, new] = ["AAECAwQFBgcICQoLDA0ODw==", "EBESExQVFhcYGRobHB0eHw=="];
        case.keys.push_str(&format!("config = {{ encrypt = '{old}' }}\n"));
        at_any_time(case, "work", &format!("keys = 'install'\nkey = '{new}'"));
        case.block("work", 10, &format!("keys = 'use'\nkey = '{new}'"));
        case.block("work", 20, &format!("keys = 'remove'\nkey = '{old}'"));
    }),
    ("checks fail", |case| {
        case.keys.push_str(&format!("{ACLS}service = [{{ name = 'web', token = true }}]\n"));
        at_any_time(case, "fault", "fail_service = 'web'");
    }),
    ("some agents run another release", |case| {
        let (first, last) =
            (case.number(1, case.servers), case.number(case.servers, case.nodes - 1));
        case.spared.extend(first..=last);
        let keys = format!("nodes = 'host{first}..host{last}'\ntags = {{ build = '1.22.0:' }}");
        case.blocks.push_str(&format!("\n[[node]]\n{keys}\n"));
    }),
    ("a clock is a little off", |case| {
        let (host, seconds) = (case.any_host(), case.number(1, 25));
        at_any_time(case, "fault", &format!("wall_clock = 'host{host}'\noffset = '{seconds}s'"));
    }),
    ("a token gets its right back", |case| {
        refuse_service(case, "for = '10s'");
        case.asked_between = (START + 10 + DELAY, START + 15 + DELAY);
    }),
    ("a server was cut off", |case| {
        let server = case.server();
        case.block("fault", 0, &format!("for = '15s'\npartition = 'host{server}'"));
        case.asked_between = (START + 15 + DELAY, START + 20 + DELAY);
    }),
];

pub(super) const TROUBLES: &[Kind] = &[
    ("most servers crash", |case| {
        let lost = Vec::from_iter(1..=case.servers / 2 + 1);
        case.block("fault", 0, &format!("crash = 'host1..host{}'", lost.len()));
        case.expect(NoLeader, &[]);
        case.expect(MemberFailed, &lost);
    }),
    ("a new client reaches nobody", |case| {
        let client = case.client();
        case.block("node", 0, &format!("name = 'host{client}'"));
        case.block("fault", 0, &format!("partition = 'host{client}'"));
        case.asked = Some(client);
        case.expect(NotJoined, &[client]);
    }),
    ("a server bootstraps alone", |case| {
        let spare = case.spare();
        case.block("fault", 0, &format!("for = '12s'\npartition = 'host{spare}'"));
        let keys = format!("reconfigure = 'host{spare}'\nserver = true\nbootstrap_expect = 1");
        case.block("fault", 1, &keys);
        case.asked_between = (START + 12 + DELAY, START + 20 + DELAY);
        case.expect(TwoClusters, &Vec::from_iter(1..=spare));
    }),
    ("a state diverges", |case| {
        let server = case.server();
        case.block("fault", 0, &format!("diverge = 'host{server}'"));
        case.expect(ServerDiverged, &[server]);
    }),
    ("a server crashes", |case| {
        let server = case.server();
        case.block("fault", 0, &format!("crash = 'host{server}'"));
        case.expect(MemberFailed, &[server]);
    }),
    ("a server leaves", |case| {
        let server = case.server();
        case.spared.push(server);
        case.block("work", 0, &format!("remove_server = 'host{server}'"));
        case.expect(TooFewVoters, &[]);
    }),
    ("most clients crash", |case| {
        case.block("fault", 0, &format!("crash = 'host{}..host{}'", case.spare() + 1, case.nodes));
        case.asked = Some(case.server());
        case.expect(ClientsLost, &[]);
    }),
    ("most disks hang", |case| {
        let hanging = case.servers / 2 + 1;
        case.block("fault", 0, &format!("slow_disk = 'host1..host{hanging}'\nsync = '1h'"));
        case.expect(WritesFail, &[]);
        case.involved.extend(1..=hanging);
        case.also = &[ServerSlow];
    }),
    ("a server restarts behind a firewall", |case| {
        let server = case.server();
        case.block("fault", 0, &format!("firewall = 'host{server}'"));
        case.block("fault", 1, &format!("restart = 'host{server}'"));
        case.expect(ServerPortBlocked, &[server]);
    }),
    ("TCP is cut between two servers", |case| {
        let one = case.server();
        let other = one % case.servers + 1;
        let cut = format!("cut = {{ from = 'host{one}', to = 'host{other}', transport = 'tcp' }}");
        case.block("fault", 0, &cut);
        case.expect(ServerPortBlocked, &[one, other]);
        case.also = &[GossipBlocked];
    }),
    ("a client gets no certificate", |case| {
        let client = case.client();
        case.keys.push_str(&format!("{ACLS}agent = {{ auto_encrypt = {{}} }}\n"));
        case.block("fault", 0, &format!("revoke_token = 'host{client}'"));
        case.block("fault", 2, &format!("restart = 'host{client}'"));
        case.expect(TlsRefused, &[client]);
    }),
    ("UDP to a host is dropped", |case| {
        let host = case.any_host();
        case.block("fault", 0, &format!("cut = {{ to = 'host{host}', transport = 'udp' }}"));
        case.expect(GossipBlocked, &[host]);
        case.also = &[MemberFailed];
    }),
    ("TCP to a client is dropped", |case| {
        let client = case.client();
        case.block("fault", 0, &format!("cut = {{ to = 'host{client}', transport = 'tcp' }}"));
        case.expect(GossipBlocked, &[client]);
        case.expect(ServerPortBlocked, &[client]);
    }),
    ("a host has a small MTU", |case| {
        let (host, mtu) = (case.any_host(), case.number(900, 1_300));
        for end in ["from", "to"] {
            case.block("fault", 0, &format!("degrade = {{ {end} = 'host{host}', mtu = {mtu} }}"));
        }
        case.expect(GossipBlocked, &[host]);
    }),
    ("a certificate expires", |case| {
        let (host, expires) = (case.any_host(), case.number(0, 29) * DAY);
        case.facts(host).certificates.push(Certificate {
            kind: CertificateKind::Own,
            expires,
            lifetime: None,
        });
        case.expect(CertificateExpires, &[host]);
    }),
    ("a token lacks a right", |case| {
        let client = refuse_service(case, "");
        case.expect(SyncRefused, &[client]);
    }),
    ("a moved server runs twice", |case| {
        let (server, spare) = (case.server(), case.spare());
        case.block("fault", 0, &format!("for = '15s'\ncrash = 'host{server}'"));
        case.block(
            "fault",
            1,
            &format!("move_disk = 'host{server}'\nto = 'host{spare}'\nstray = true"),
        );
        case.asked_between = (START + 15 + DELAY, START + 20 + DELAY);
        case.expect(DuplicateNodeId, &[server, spare]);
    }),
    ("a disk is slow", |case| {
        let (server, seconds) = (case.server(), case.number(3, 10));
        case.block("work", 0, "put = 'key'\nevery = '200ms'");
        case.block("fault", 0, &format!("slow_disk = 'host{server}'\nsync = '{seconds}s'"));
        case.expect(ServerSlow, &[server]);
    }),
    ("a disk is nearly full", |case| {
        let (host, percent) = (case.any_host(), case.number(90, 100));
        case.facts(host).note_usage(Resource::Disk, percent, 100);
        case.expect(ResourceLow, &[host]);
    }),
    ("a clock is wrong", |case| {
        let (host, seconds) = (case.any_host(), case.number(31, 3_600));
        let sign = if case.number(0, 1) == 0 { "-" } else { "" };
        case.block("fault", 0, &format!("wall_clock = 'host{host}'\noffset = '{sign}{seconds}s'"));
        case.expect(ClockSkew, &[host]);
    }),
    ("a server has other timers", |case| {
        let server = case.server();
        case.block("fault", 0, &format!("reconfigure = 'host{server}'\nelection = '2s'"));
        case.expect(SettingsDiffer, &[server]);
    }),
];
