//! Link arguments of the program.

#[path = "../../platform/main_stack.rs"]
mod main_stack;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    main_stack::reserve();
}
