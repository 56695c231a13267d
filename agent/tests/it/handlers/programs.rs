//! The handlers beside the programs that they are for.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{IpAddr, TcpListener};
use std::process::Command;
use std::thread::spawn;

use nix::sys::signal::Signal;
use uwasa_testkit::process::Process;
use uwasa_testkit::program::{Installed, Program, path_with};
use uwasa_testkit::wait::wait_for;

use crate::handlers::bench::{Bench, Done, LB};
use crate::world::{Kind::Ours, Wire, World};

/// A web server that has only this to say, until the test ends.
fn web_server(says: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let port = listener.local_addr().expect("an address").port();
    spawn(move || {
        for stream in listener.incoming().flatten() {
            let mut reader = BufReader::new(stream);
            let mut line = String::new();
            while reader.read_line(&mut line).is_ok_and(|length| length > 2) {
                line.clear();
            }
            let length = says.len();
            let _ = write!(
                reader.get_mut(),
                "HTTP/1.1 200 OK\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{says}"
            );
        }
    });
    port.to_string()
}

/// Waits until a page has this text.
fn page_says(curl: &Installed, ip: IpAddr, text: &str) {
    wait_for(&format!("{text} on the page"), || {
        let said = curl.command().args(["-s", &format!("http://{ip}:8080/")]).output();
        let said = Done::from(said.expect("it runs")).output;
        if said == text { Ok(()) } else { Err(said) }
    });
}

#[test]
fn the_page_goes_on_answering() {
    let Some(haproxy) = Program::Haproxy.or_skip() else { return };
    let Some(curl) = Program::Curl.or_skip() else { return };
    let mut demo = Command::new(Ours.program());
    let said = demo.args(["handlers", "demo"]).env("PATH", path_with([&haproxy, &curl])).output();
    let said = Done::from(said.expect("it runs")).well();
    assert!(said.contains("the page comes from web1 web2 web3\n"), "{said}");
    assert!(said.ends_with("Requests without an answer: 0\n"), "{said}");
}

#[test]
fn haproxy_s_own_check_decides() {
    let Some(haproxy) = Program::Haproxy.or_skip() else { return };
    let bench =
        Bench::new("haproxy", &["HAPROXY_CONFIG=DIR/haproxy.cfg", "HAPROXY_RELOAD=echo reload"])
            .with(&haproxy);
    let config = "defaults\n    mode http\n    timeout connect 1s\n    timeout client 1s\n    timeout server 1s\n\
                  frontend page\n    bind 127.0.0.1:8080\n    default_backend web\n\
                  backend web\n    # BEGIN serf web\n    # END serf web\n";
    bench.write("haproxy.cfg", config);
    let odd = ("a b", "[fd00::1]", "alive", &[("role", "web")][..]);
    bench.members(&[LB, odd, ("web1", "10.0.0.1", "alive", &[("role", "web")])]);
    assert_eq!(bench.run().well(), "reload\n");
    let config = config.replace("bind", "bend");
    bench.write("haproxy.cfg", &config);
    bench.run().fails("unknown keyword 'bend'");
    assert_eq!(bench.read("haproxy.cfg"), config);
}

/// A master and its workers, which outlive it if it is killed.
struct Nginx(Process);

impl Drop for Nginx {
    fn drop(&mut self) {
        self.0.signal(Signal::SIGTERM);
        self.0.wait();
    }
}

#[test]
fn nginx_follows_the_members() {
    let Some(nginx) = Program::Nginx.or_skip() else { return };
    let Some(curl) = Program::Curl.or_skip() else { return };
    let world = World::new(Wire::Plain);
    let ip = IpAddr::from(world.empty_ip());
    let bench = Bench::new(
        "nginx",
        &[
            "NGINX_FILE=DIR/conf.d/serf-web.conf",
            "NGINX_CHECK=nginx -q -p DIR -c DIR/nginx.conf -t",
            "NGINX_RELOAD=nginx -p DIR -c DIR/nginx.conf -s reload 2>> DIR/reloads",
        ],
    )
    .with(&nginx);
    fs::create_dir(bench.path("conf.d")).expect("a folder");
    let temporary: String = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .iter()
        .map(|kind| format!("{kind}_temp_path temporary/{kind}; "))
        .collect();
    fs::create_dir(bench.path("temporary")).expect("a folder");
    bench.write(
        "nginx.conf",
        &format!(
            "daemon off; pid nginx.pid; error_log stderr; events {{}}\n\
             http {{ {temporary} access_log off; include conf.d/*.conf;\n\
             server {{ listen {ip}:8080; location / {{ proxy_pass http://web; }} }} }}\n"
        ),
    );
    // Nobody is there yet, and nginx can start all the same.
    bench.members(&[LB, LB]);
    bench.run_with("NGINX_RELOAD", "true").well();
    let dir = bench.path("");
    let mut command = nginx.command();
    command.arg("-p").arg(&dir).arg("-c").arg(bench.path("nginx.conf"));
    let _nginx = Nginx(Process::start(&mut command));
    wait_for("an answer", || {
        let said = curl.command().args(["-s", &format!("http://{ip}:8080/")]).output();
        let said = Done::from(said.expect("it runs")).output;
        if said.contains("502 Bad Gateway") { Ok(()) } else { Err(said) }
    });
    for says in ["first", "second"] {
        let port = web_server(says);
        bench.members(&[LB, ("web", "127.0.0.1", "alive", &[("port", &port), ("role", "web")])]);
        bench.run().well();
        page_says(&curl, ip, says);
    }
    // A mistake elsewhere in its configuration: nothing changes.
    let before = bench.read("conf.d/serf-web.conf");
    bench.write("conf.d/other.conf", "upstream web { server 127.0.0.1; }\n");
    bench.members(&[LB, ("web", "127.0.0.1", "alive", &[("port", "1"), ("role", "web")])]);
    bench.run().fails("duplicate upstream \"web\"");
    assert_eq!(bench.read("conf.d/serf-web.conf"), before);
    page_says(&curl, ip, "second");
}

#[test]
fn prometheus_takes_the_targets() {
    let Some(promtool) = Program::Promtool.or_skip() else { return };
    let bench = Bench::new("prometheus", &["PROMETHEUS_FILE=DIR/serf.json"]);
    bench.members(&[LB, ("ö \"1\"", "[fd00::1]", "failed", &[("a b", "c\td"), ("1", "")])]);
    bench.run().well();
    bench.write(
        "prometheus.yml",
        "scrape_configs: [{job_name: node, file_sd_configs: [{files: [serf.json]}]}]\n",
    );
    let mut command = promtool.command();
    let said = command.args(["check", "config"]).arg(bench.path("prometheus.yml")).output();
    let done = Done::from(said.expect("it runs"));
    assert!(done.code == Some(0) && !done.output.contains("WARNING"), "{done:?}");
}
