//! The same program under the name that existing scripts call.

fn main() -> std::process::ExitCode {
    uwasa_agent::release::set_commit(uwasa_commit::commit!());
    uwasa_agent::main()
}
