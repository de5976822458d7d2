//! The names, addresses and variables of the hosts.
//!
//! ```text
//!   the servers   10.0.0.1, 10.0.0.2, …        the drivers   10.0.0.101, 10.0.0.102, …
//! ```
//!
//! Each of the scenario's settings gets a prefix, so that no file can set `LD_PRELOAD`.

use super::{
    assertions,
    settings::{Config, DRIVER_ROLE, Settings},
};
use crate::{base::fields::NameMap, engine::api::host_tracer::HostSpec, protocols::prelude::*};
use std::net::Ipv4Addr;

const FIRST_SERVER: u8 = 1;
const FIRST_DRIVER: u8 = 101;

fn address(first: u8, index: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 0, 0, first + u8::try_from(index).expect("the loader limits the hosts"))
}

fn variable(name: &str, value: impl ToString) -> (String, String) {
    (format!("SPLITBRAIN_{}", name.to_ascii_uppercase()), value.to_string())
}

/// Formats a duration in seconds, as client libraries take it.
fn seconds(duration: Duration) -> String {
    let nanos = duration.as_nanos();
    let text = format!("{}.{:09}", nanos / 1_000_000_000, nanos % 1_000_000_000);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

/// Returns the variables that all hosts have in common.
fn shared_variables(settings: &Settings, nodes: &[NodeSpec]) -> Vec<(String, String)> {
    let spares = settings.spare_indexes();
    let members = || (0..nodes.len()).filter(|index| !spares.contains(index));
    let names = |indexes: &mut dyn Iterator<Item = usize>| {
        indexes.map(|index| nodes[index].name.as_str()).collect::<Vec<_>>().join(" ")
    };
    let addresses: Vec<String> =
        members().map(|it| address(FIRST_SERVER, it).to_string()).collect();
    let mut variables =
        vec![variable("nodes", names(&mut members())), variable("addresses", addresses.join(" "))];
    for (role, _) in settings.roles.iter() {
        let mut of_role = members().filter(|index| nodes[*index].role == role.as_str());
        variables.push(variable(&format!("nodes_{role}"), names(&mut of_role)));
    }
    if !spares.is_empty() {
        variables.push(variable("spares", names(&mut spares.iter().copied())));
    }
    variables.extend(of_settings(&settings.settings));
    if settings.assertions {
        variables.extend(assertions::VARIABLES.map(|(name, path)| (name.into(), path.into())));
    }
    variables
}

pub(super) fn of_settings(values: &NameMap<Scalar>) -> impl Iterator<Item = (String, String)> {
    values.iter().map(|(name, value)| variable(&format!("setting_{name}"), value))
}

/// Lists the servers, and then the driver of each client.
pub(super) fn hosts(config: &Config, clients: u16, patience: Duration) -> Vec<HostSpec> {
    let settings = &config.settings;
    let nodes = settings.nodes();
    let shared = shared_variables(settings, &nodes);
    let host = |role: &str, number: usize, name: String, address: Ipv4Addr| {
        let mut variables = shared.clone();
        variables.push(variable("role", role));
        let is_prepared = settings.prepare.iter().any(|it| it == role);
        let prepared = is_prepared.then(|| config.program().prepared_folder_of(variables.clone()));
        variables.extend([
            variable("name", &name),
            variable("number", number),
            variable("address", address),
        ]);
        let is_driver = role == DRIVER_ROLE;
        variables.extend(is_driver.then(|| variable("patience", seconds(patience))));
        HostSpec { name, address, variables, prepared, is_driver }
    };

    let mut hosts = Vec::new();
    for (index, node) in nodes.iter().enumerate() {
        let number = nodes[..=index].iter().filter(|other| other.role == node.role).count();
        hosts.push(host(node.role, number, node.name.clone(), address(FIRST_SERVER, index)));
    }
    for index in 0..usize::from(clients) {
        let name = format!("client{}", index + 1);
        hosts.push(host(DRIVER_ROLE, index + 1, name, address(FIRST_DRIVER, index)));
    }
    hosts
}
