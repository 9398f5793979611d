//! `network`: changes the properties of the whole network.

use super::{Case, Course, Kind};
use crate::Op;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::tables::network::Network;
use crate::scenario::format::values::nodes::Nodes;

impl Kind for Network {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &[];
    const DIVIDES: bool = true;

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        Vec::new()
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        self.validate(&case.key)?;
        let bandwidth = |network: &Self| {
            let regions = network.regions.as_ref()?;
            Some((regions.bytes_per_second?, regions.queue))
        };
        if bandwidth(self).is_some()
            && bandwidth(self) != bandwidth(&case.liveness.scenario.network)
        {
            let accepted = "that of `network.regions`: a `link` fault changes a bandwidth";
            return case.refuse(".regions.bytes_per_second", "different", accepted);
        }
        if let Some(regions) = &self.regions
            && !regions.names.is_empty()
        {
            let accepted = "none in a fault: `network.regions` names the regions";
            return case.refuse(".regions.names", "set", accepted);
        }
        match *self == case.liveness.scenario.network {
            true => case.refuse(
                "",
                "identical to the scenario's network",
                "at least one difference",
            ),
            false => Ok(()),
        }
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        let base = plan.base;
        let count = plan.world.len();
        plan.during(Op::SetLinks(self.link()), Op::SetLinks(base.link()));
        // Regions and the stream chunk size change only if they are given.
        if self.regions.is_some() {
            let regions = |of: &Self| Op::SetRegions(of.regions(count));
            plan.during(regions(self), regions(base));
        }
        if self.stream_chunk.is_some() {
            let chunk = |of: &Self| Op::SetStreamChunk(of.stream_chunk());
            plan.during(chunk(self), chunk(base));
        }
    }
}
