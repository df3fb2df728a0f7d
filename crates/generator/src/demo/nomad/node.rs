//! A client node of Nomad.

use super::script::{Moment, Object};
use crate::demo::day::{Micros, SECOND, time_text};

#[derive(Clone, Debug)]
pub(super) struct Node {
    pub(super) id: String,
    pub(super) name: String,
    pub(super) address: String,
    pub(super) class: &'static str,
    pub(super) created: Moment,
    pub(super) status: &'static str,
    pub(super) status_since: Micros,
    pub(super) is_draining: bool,
    pub(super) is_eligible: bool,
    /// The time, subsystem and message of its latest event.
    pub(super) event: (Micros, &'static str, &'static str),
}

impl Object for Node {
    const TOPIC: &'static str = "Node";

    fn names(&self) -> (&str, &str, Vec<&str>) {
        ("", &self.id, Vec::new())
    }

    fn json(&self, modified: Moment) -> String {
        let Node {
            id,
            name,
            address,
            class,
            status,
            is_draining,
            ..
        } = self;
        let (create_index, modify_index) = (self.created.index, modified.index);
        let (event_time, subsystem, message) = self.event;
        let (event_time, status_since) = (time_text(event_time), self.status_since / SECOND);
        let started = time_text(self.created.time);
        let drain = match is_draining {
            true => format!(
                r#"{{"Deadline":3600000000000,"IgnoreSystemJobs":false,"StartedAt":"{event_time}"}}"#
            ),
            false => "null".to_owned(),
        };
        let eligibility = match self.is_eligible {
            true => "eligible",
            false => "ineligible",
        };
        format!(
            r#"{{"Attributes":{{"cpu.arch":"amd64","cpu.frequency":"2596","cpu.modelname":"AMD EPYC","cpu.numcores":"32","cpu.totalcompute":"83072","driver.docker":"1","driver.docker.version":"27.5.1","kernel.name":"linux","kernel.version":"6.12.48","memory.totalbytes":"135276502016","nomad.advertise.address":"{address}:4646","os.name":"debian","os.version":"13.1","unique.hostname":"{name}","unique.network.ip-address":"{address}"}},"CSIControllerPlugins":null,"CSINodePlugins":null,"CreateIndex":{create_index},"Datacenter":"dc1","Drain":{is_draining},"DrainStrategy":{drain},"Drivers":{{"docker":{{"Attributes":{{"driver.docker":"true"}},"Detected":true,"HealthDescription":"Healthy","Healthy":true,"UpdateTime":"{started}"}}}},"Events":[{{"CreateIndex":0,"Details":null,"Message":"{message}","Subsystem":"{subsystem}","Timestamp":"{event_time}"}}],"HTTPAddr":"{address}:4646","HostVolumes":null,"ID":"{id}","LastDrain":null,"Links":null,"Meta":{{}},"ModifyIndex":{modify_index},"Name":"{name}","NodeClass":"{class}","NodeResources":{{"Cpu":{{"CpuShares":83072,"TotalCpuCores":32}},"Devices":null,"Disk":{{"DiskMB":901120}},"Memory":{{"MemoryMB":129009}}}},"SchedulingEligibility":"{eligibility}","SecretID":"","Status":"{status}","StatusDescription":"","StatusUpdatedAt":{status_since},"TLSEnabled":true}}"#
        )
    }
}
