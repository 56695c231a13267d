//! Turns the fuzzer's bytes into edits of valid requests, so that even a short run gets past routing and decoding.

use std::sync::LazyLock;

use uwasa_consul_core::http::{self, Request};

/// Method, target and body, with spaces between them.
const SAMPLES: &str = r#"GET /v1/kv/secret?raw
GET /v1/kv/?recurse&index=1&wait=1s&stale
PUT /v1/kv/a?cas=0&flags=1 value
DELETE /v1/kv/?recurse
PUT /v1/txn [{"KV":{"Verb":"set","Key":"a","Value":"YQ=="}},{"Node":{"Verb":"set","Node":{"Node":"b","Address":"b"}}}]
PUT /v1/txn [{"KV":{"Verb":"get-tree","Key":""}}]
PUT /v1/catalog/register {"Node":"b","Address":"b","Service":{"Service":"s","Port":80},"Check":{"Name":"c","ServiceID":"s"}}
PUT /v1/catalog/deregister {"Node":"a"}
GET /v1/health/service/s?passing&near=_agent&filter=Service.Port==80&dc=dc1
PUT /v1/session/create {"Node":"a","TTL":"10s","Checks":[],"Behavior":"delete"}
PUT /v1/coordinate/update {"Node":"a","Coord":{"Vec":[0,0,0,0,0,0,0,1],"Error":1,"Height":1}}
POST /v1/query {"Name":"q","Template":{"Type":"name_prefix_match","Regexp":"q(.)"},"Service":{"Service":"${match(1)}"}}
GET /v1/query/qs/execute?limit=1
PUT /v1/agent/service/register {"Name":"s","Port":80,"Check":{"TTL":"10s"}}
PUT /v1/agent/check/register {"Name":"c","AliasService":"s"}
PUT /v1/agent/maintenance?enable=true
PUT /v1/acl/policy {"Name":"p","Rules":"key_prefix \"\" { Policy = \"read\" }"}
PUT /v1/acl/role {"Name":"r","ServiceIdentities":[{"ServiceName":"s"}]}
PUT /v1/acl/token {"Policies":[{"Name":"global-management"}],"ExpirationTTL":"1h"}
PUT /v1/acl/bootstrap
PUT /v1/operator/autopilot/configuration {"MinQuorum":1,"LastContactThreshold":"1s"}"#;

/// The rest of an input. It reads as zeros after its end.
pub struct Choices<'a>(pub &'a [u8]);

impl Choices<'_> {
    pub fn byte(&mut self) -> u8 {
        self.0.split_off_first().copied().unwrap_or(0)
    }

    pub fn below(&mut self, limit: usize) -> usize {
        usize::from(u16::from_le_bytes([self.byte(), self.byte()])) % limit
    }

    /// One of the samples, or a bare request for any route.
    pub fn sample(&mut self) -> Vec<u8> {
        static ALL: LazyLock<[Vec<String>; 2]> = LazyLock::new(|| {
            let bare = http::routes().flat_map(|(path, methods)| {
                methods.split(',').map(move |method| format!("{method} {path}"))
            });
            [SAMPLES.lines().map(str::to_owned).collect(), bare.collect()]
        });
        let group = &ALL[self.below(2)];
        group[self.below(group.len())].clone().into()
    }

    /// Replaces up to three ranges. Half of them keep their length, which keeps MessagePack decodable.
    pub fn edit(&mut self, bytes: &mut Vec<u8>) {
        for _ in 0..self.byte() % 4 {
            let at = self.below(bytes.len() + 1);
            let (old, new) =
                if self.byte() < 128 { (1, 1) } else { (self.below(16), self.below(64)) };
            bytes.splice(
                at..bytes.len().min(at + old),
                (0..new.min(self.0.len())).map(|_| self.byte()),
            );
        }
    }
}

/// Splits a sample, edited or not.
pub fn request(sample: &[u8]) -> Option<Request<'_>> {
    let mut parts = sample.splitn(3, |byte| *byte == b' ');
    let (method, target) =
        (str::from_utf8(parts.next()?).ok()?, str::from_utf8(parts.next()?).ok()?);
    Some(Request { method, target, body: parts.next().unwrap_or_default().to_vec().into() })
}
