//! Parses the distributed tracing flags for `observe::spans`.

use super::flags::Flags;

/// The sampling rate that selects every call.
const MAX_RATE: i64 = 1_000_000;

/// The validated tracing flags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tracing {
    /// The collector's host and port.
    pub address: String,
    /// The `service.name` resource attribute.
    pub service_name: String,
    /// The `service.instance.id` resource attribute.
    pub instance_id: Option<String>,
    /// The sampling rate for calls without a parent trace.
    pub sampled_per_million: u32,
}

impl Tracing {
    /// Returns `None` if tracing is off.
    pub(crate) fn resolve(flags: &Flags) -> Result<Option<Self>, String> {
        if !flags.switch("enable-distributed-tracing") {
            return Ok(None);
        }
        let rate = flags.int("distributed-tracing-sampling-rate");
        let sampled_per_million = match u32::try_from(rate) {
            Ok(sampled) if rate <= MAX_RATE => sampled,
            _ => {
                return Err(format!(
                    "--distributed-tracing-sampling-rate must be from 0 to {MAX_RATE}"
                ));
            }
        };

        let address = flags.text("distributed-tracing-address");
        let port = address.rsplit_once(':').map(|(_, port)| port.parse::<u16>());
        if !matches!(port, Some(Ok(_))) {
            return Err("--distributed-tracing-address must be \"host:port\"".to_owned());
        }
        let instance_id = flags.text("distributed-tracing-instance-id");
        Ok(Some(Self {
            address,
            service_name: flags.text("distributed-tracing-service-name"),
            instance_id: Some(instance_id).filter(|id| !id.is_empty()),
            sampled_per_million,
        }))
    }
}
