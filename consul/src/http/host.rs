//! `/v1/agent/host`: the machine's memory, CPUs, system and root file system.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::clock;

/// The lines `name: value` of a text.
fn fields(text: &str) -> BTreeMap<&str, &str> {
    text.lines()
        .filter_map(|line| line.split_once(':'))
        .map(|(name, value)| (name.trim(), value.trim()))
        .collect()
}

fn percent(part: u64, whole: u64) -> f64 {
    100.0 * part as f64 / whole.max(1) as f64
}

fn memory(text: &str) -> Value {
    let fields = fields(text);
    let bytes = |name| {
        fields.get(name).and_then(|it| it.strip_suffix(" kB")?.parse::<u64>().ok()).unwrap_or(0)
            << 10
    };
    let (total, available) = (bytes("MemTotal"), bytes("MemAvailable"));
    let used = total.saturating_sub(available);
    json!({
        "total": total, "available": available, "used": used, "usedPercent": percent(used, total), "free": bytes("MemFree"),
        "buffers": bytes("Buffers"), "cached": bytes("Cached"),
    })
}

fn cpus(text: &str) -> Value {
    let cpu = |block: &str| {
        let fields = fields(block);
        let (number, field) = (fields.get("processor")?.parse::<u32>().ok()?, |name| {
            fields.get(name).copied().unwrap_or_default()
        });
        Some(json!({
            "cpu": number, "vendorId": field("vendor_id"), "family": field("cpu family"), "model": field("model"),
            "modelName": field("model name"), "cores": 1, "mhz": field("cpu MHz").parse().unwrap_or(0.0),
            "flags": field("flags").split_whitespace().collect::<Vec<_>>(),
        }))
    };
    text.split("\n\n").filter_map(cpu).collect()
}

fn disk() -> rustix::io::Result<Value> {
    let stats = rustix::fs::statvfs("/")?;
    let [total, free, used] =
        [stats.f_blocks, stats.f_bavail, stats.f_blocks.saturating_sub(stats.f_bfree)]
            .map(|blocks| blocks.saturating_mul(stats.f_frsize));
    Ok(json!({
        "path": "/", "total": total, "free": free, "used": used, "usedPercent": percent(used, used.saturating_add(free)),
        "inodesTotal": stats.f_files, "inodesFree": stats.f_ffree,
    }))
}

pub(super) fn describe() -> Value {
    let mut errors = Vec::new();
    let disk = disk().map_err(|error| errors.push(format!("/: {error}"))).unwrap_or_default();
    let [meminfo, cpuinfo, uptime, name, kernel] =
        ["meminfo", "cpuinfo", "uptime", "sys/kernel/hostname", "sys/kernel/osrelease"].map(
            |name| {
                let path = format!("/proc/{name}");
                std::fs::read_to_string(&path)
                    .map_err(|error| errors.push(format!("{path}: {error}")))
                    .unwrap_or_default()
            },
        );
    let (now, uptime) =
        (clock::wall(), uptime.split('.').next().and_then(|it| it.parse().ok()).unwrap_or(0));
    json!({
        "Memory": memory(&meminfo), "CPU": cpus(&cpuinfo), "Disk": disk,
        "Host": {
            "hostname": name.trim(), "uptime": uptime, "bootTime": now.as_secs().saturating_sub(uptime), "os": std::env::consts::OS,
            "kernelVersion": kernel.trim(), "kernelArch": std::env::consts::ARCH,
        },
        "CollectionTime": uwasa_core::time::duration_nanos(now), "Errors": (!errors.is_empty()).then_some(errors),
    })
}
