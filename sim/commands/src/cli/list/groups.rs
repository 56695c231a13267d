//! The groups of the built-in scenarios.

/// The name of each group, and its scenarios with the simplest first. With their wrapped lines they fit on a screen of 100 × 24.
pub(super) const GROUPS: [(&str, &str); 10] = [
    (
        "basics",
        "52-nodes 2-nodes 10-nodes-halt join-storm forced-leave forced-leave-mixed coordinates",
    ),
    ("events", "one-event claim dissemination event-flood event-storm query-relay"),
    (
        "partitions",
        "zone-cut cut-off-rack one-cut-off partition-heal partition-long partition-forgotten one-way semi-detached bridge ring \
         split-map",
    ),
    (
        "network",
        "lossy-25 burst-loss udp-black-hole tcp-black-hole mtu-cut duplicate-reorder corruption corruption-encrypted",
    ),
    (
        "hosts",
        "pauses slow-process blocked-members clock-drift clock-jump rolling-restart rolling-restart-200 mass-restart \
         restart-from-snapshot stale-snapshot torn-snapshot",
    ),
    (
        "identity",
        "name-conflict clones clones-alone new-address address-reuse replaced-pods wrong-interface key-rotation keyring-mismatch",
    ),
    (
        "servers",
        "three-servers split-brain five-servers-jepsen replace-servers servers-move rolling-upgrade",
    ),
    (
        "clients",
        "zone-outage lock-holder-dies whole-api revoked-tokens three-datacenters primary-rebuilt",
    ),
    (
        "outages",
        "roblox-2021 fly-2021 slack-2022 criteo-watch-storm datadog-2020 consul-9609 cloudflare-2020 github-2018 patroni-blip \
         jepsen-nemeses",
    ),
    (
        "large",
        "1000-nodes 2000-nodes-split 10000-nodes 50000-nodes 100000-nodes 1000-clients watch-storm",
    ),
];
