pub(crate) mod for_scenario;
