//! The binary.

fn main() -> std::process::ExitCode {
    uwasa_agent::release::set_commit(uwasa_commit::commit!());
    uwasa_consul::main()
}
