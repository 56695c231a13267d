//! Refuses the features of Consul's snapshot agent that this one lacks: cloud storage, and the login.

use uwasa_consul_core::fields::Fields;

use super::{SnapshotAgentError, destinations};

/// Consul's sample configuration has the block of each feature, with its `switch` empty. So the block alone is no error.
struct Feature {
    flag_prefix: &'static str,
    block: &'static str,
    /// The key that turns the feature on.
    switch: &'static str,
    /// The other keys of the block. Any further key is refused, because it may be a misspelled `switch`.
    keys: &'static [&'static str],
    reason: &'static str,
}

const NO_CLOUD: &str = "is not supported: save to -local-path, and upload with -copy-command";

const CLOUD_STORAGE: [Feature; 3] = [
    Feature {
        flag_prefix: "aws-",
        block: "aws_storage",
        switch: "s3_bucket",
        keys: &[
            "access_key_id",
            "secret_access_key",
            "session_token",
            "s3_region",
            "s3_endpoint",
            "s3_key_prefix",
            "s3_server_side_encryption",
            "s3_static_snapshot_name",
            "s3_enable_kms",
            "s3_kms_key",
            "s3_force_path_style",
        ],
        reason: NO_CLOUD,
    },
    Feature {
        flag_prefix: "azure-blob-",
        block: "azure_blob_storage",
        switch: "container_name",
        keys: &[
            "account_name",
            "account_key",
            "environment",
            "service_principal_id",
            "service_principal_secret",
            "tenant_id",
        ],
        reason: NO_CLOUD,
    },
    Feature {
        flag_prefix: "gcs-",
        block: "google_storage",
        switch: "bucket",
        keys: &[],
        reason: NO_CLOUD,
    },
];

const LOGIN: Feature = Feature {
    flag_prefix: "login-",
    block: "login",
    switch: "auth_method",
    keys: &["bearer_token", "bearer_token_file", "meta"],
    reason: "is not supported: run consul login, and name its token with -token-file",
};

impl Feature {
    fn refuse(&self, fields: &mut Fields) {
        destinations::each(fields, self.block, |fields| {
            if !fields.text_or_empty(self.switch).is_empty() {
                fields.wrong(self.switch, self.reason);
            }
            for key in self.keys {
                fields.take(key);
            }
        });
    }
}

/// Takes the blocks of cloud storage, and records an error for each one that names a bucket or a container.
pub(super) fn refuse_cloud_storage(fields: &mut Fields) {
    CLOUD_STORAGE.iter().for_each(|feature| feature.refuse(fields));
}

/// Takes the block `login`, and records an error if it names an auth method.
pub(super) fn refuse_login(fields: &mut Fields) {
    LOGIN.refuse(fields);
}

/// Gives the reason for a flag of these features, which the parser would only call undefined.
///
/// # Errors
/// The command line has such a flag.
pub(in crate::cli) fn refuse_unsupported_flags(args: &[String]) -> Result<(), SnapshotAgentError> {
    for arg in args.iter().filter(|arg| arg.starts_with('-')) {
        // The value is left out, because it may be a secret.
        let flag = arg.trim_start_matches('-').split('=').next().unwrap_or_default();
        let mut features = CLOUD_STORAGE.iter().chain([&LOGIN]);
        if let Some(&Feature { reason, .. }) = features.find(|it| flag.starts_with(it.flag_prefix))
        {
            return Err(SnapshotAgentError::Unsupported { flag: flag.to_owned(), reason });
        }
    }
    Ok(())
}
