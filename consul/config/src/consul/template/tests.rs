use proptest::prelude::*;

use super::*;

fn machine() -> Vec<Address> {
    let all = [
        ("lo", "127.0.0.1/8"),
        ("eth0", "fe80::1/64"),
        ("eth0", "fd00::7/64"),
        ("eth0", "192.168.5.7/24"),
        ("eth1", "10.1.2.3/16"),
        ("wan0", "203.0.114.9/24"),
    ];
    let address = |(interface, network): (&str, &str)| Address {
        interface: interface.to_owned(),
        network: network.parse().expect("a network"),
        is_up: true,
        is_default: interface == "wan0",
        is_private: interface.starts_with("eth"),
    };
    all.map(address).into()
}

#[test]
fn functions_select_and_order_addresses() {
    for (template, result) in [
        (r#"{{ GetInterfaceIP "eth0" }}"#, "192.168.5.7"),
        ("{{GetInterfaceIP `lo`}}", ""),
        (r#"{{ GetInterfaceIPs "^eth" }}"#, "10.1.2.3 192.168.5.7 fd00::7"),
        ("127.0.0.1 {{GetPrivateIP}}:8301", "127.0.0.1 10.1.2.3:8301"),
        ("a {{- GetPublicIP -}} b", "a203.0.114.9b"),
        (
            r#"{{ GetPrivateInterfaces | include "network" "192.168.1.1/16" | attr "address" }}"#,
            "192.168.5.7",
        ),
        (
            r#"{{ GetAllInterfaces | include "flags" "forwardable|up" | exclude "rfc" "1918" | sort "-type" | join "address" " " }}"#,
            "fd00::7 203.0.114.9",
        ),
        (
            r#"{{ GetAllInterfaces | include "type" "IPv4" | sort "size,address" | offset 1 | limit 1 | attr "address" }}"#,
            "10.1.2.3",
        ),
        (r#"{{ GetDefaultInterfaces | attr "name" }}"#, "wan0"),
    ] {
        assert_eq!(evaluate(template, &machine()).as_deref(), Ok(result), "{template}");
    }
}

#[test]
fn errors_name_key_value_and_remedy() {
    for (template, cause) in [
        ("{{ GetPrivateIPs }}", "add | limit 1"),
        (r#"{{ GetInterfaceIP "ens3" }}"#, "10.1.2.3/16 on eth1"),
        ("{{ getprivateip }}", "\"getprivateip\" is no supported function"),
        ("{{ GetPrivateInterfaces }}", "attr \"address\""),
        ("{{ GetPrivateIP", "not closed"),
        (&"{{GetPrivateIP}}".repeat(1_000), "at most 4096 bytes"),
    ] {
        let mut raw = RawConfig::default();
        raw.texts.insert("bind_addr", template.to_owned());
        let error = expand(&mut raw, machine).expect_err(template).to_string();
        assert!(error.starts_with("bind_addr cannot be \"{{") && error.contains(cause), "{error}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn any_pipe_is_refused_or_gives_addresses_of_the_machine(
        steps in r#"(\| (include|exclude) "(name|type|flags|size)" "(eth|IPv6|up|24|\PC)" |\| (offset|limit) -?[0-9] |\| sort "-?(size|name|x)" |[|"`}噂]){0,4}"#
    ) {
        let template = format!(r#"{{{{ GetAllInterfaces {steps} | join "address" " " }}}}"#);
        for word in evaluate(&template, &machine()).unwrap_or_default().split_whitespace() {
            prop_assert!(machine().iter().any(|it| it.ip().to_string() == word), "{}", word);
        }
    }
}
