//! How long a simulated node is busy with each input.

use std::collections::BTreeMap;
use std::time::Duration;
use tidemark_core::message::Method;
use tidemark_network::Distribution;
use tidemark_network::draw::MessageRng;
use tidemark_plan::SimOptions;
use tidemark_plan::delay::Delay;
use tidemark_replica::input::Input;

/// The service times of a plan.
pub(super) struct ServiceTimes {
    by_method: BTreeMap<Method, MethodTime>,
    /// The time for all other inputs. Without it, they take no time, but still wait for the inputs before them.
    default: Option<Distribution>,
}

/// The service time of one type of message.
struct MethodTime {
    delay: Delay,
    /// True once a node has received such a message.
    is_used: bool,
}

impl ServiceTimes {
    /// `None` if the plan sets no service time at all.
    pub(super) fn of(options: &SimOptions) -> Option<Self> {
        let mut by_method = BTreeMap::new();
        for (method, delay) in &options.service_by_method {
            let time = MethodTime {
                delay: delay.clone(),
                is_used: false,
            };
            by_method.insert(*method, time);
        }
        let default = options.service.clone();
        (default.is_some() || !by_method.is_empty()).then_some(Self { by_method, default })
    }

    /// Draws the service time of an input.
    pub(super) fn draw(&mut self, input: &Input, rng: &mut MessageRng) -> Duration {
        if let Some(time) = method_of(input).and_then(|method| self.by_method.get_mut(&method)) {
            time.is_used = true;
            return time.delay.sample(rng);
        }
        let default = self.default.as_ref();
        default.map_or(Duration::ZERO, |distribution| distribution.sample(rng))
    }

    /// The methods that have a service time of their own, but that no node has received.
    pub(super) fn unused_methods(&self) -> impl Iterator<Item = Method> {
        let unused = self.by_method.iter().filter(|(_, time)| !time.is_used);
        unused.map(|(method, _)| *method)
    }
}

/// The method of a request or a message; `None` for other inputs.
fn method_of(input: &Input) -> Option<Method> {
    match input {
        Input::Request(_, request) => Some(request.method()),
        Input::Message(_, message) => Some(message.method()),
        Input::Enrol(..) | Input::Order(..) | Input::Timeout => None,
    }
}
