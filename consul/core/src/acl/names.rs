//! The names that ACL objects and identities may have.

/// The longest name of a role or an identity.
pub(crate) const NAME_MAX: usize = 256;
/// The longest name of a policy or an auth method.
pub(crate) const SHORT_NAME_MAX: usize = 128;

/// Whether a policy, role or auth method may have this name, apart from its length.
pub(crate) fn is_valid_name(name: &str) -> bool {
    !name.is_empty()
        && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
}

/// Whether a service identity or node identity may have this name.
pub(crate) fn is_identity_name(name: &str) -> bool {
    is_valid_name(name)
        && name.len() <= NAME_MAX
        && name == name.to_ascii_lowercase()
        && name == name.trim_matches(['-', '_'])
}

/// As much of a name as a message quotes.
pub(crate) fn shown(name: &str) -> String {
    uwasa_core::text::start(name, NAME_MAX).to_owned()
}
