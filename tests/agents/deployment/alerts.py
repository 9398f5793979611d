#!/usr/bin/env python3
"""alerts.py BINARY: causes the condition of each packaged alert in real agents, and waits until Prometheus fires it.

Each case is a cluster and a job of its own. The rules are the packaged ones without their delays, which
packaging/prometheus/alerts-test.yml covers. Needs HashiCorp's agent as `serf` on PATH.
"""

import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from urllib.parse import quote

from network import GATEWAY, PACKAGING, Host, enter, fetch, run, wait_for

BINARY = Path(sys.argv[1]).resolve()
WORK = Path("/run/alerts")
KEYS = ["AAAAAAAAAAAAAAAAAAAAAA==", "BBBBBBBBBBBBBBBBBBBBBA=="]


def query(expression):
    status, body = fetch(f"http://127.0.0.1:9090/api/v1/query?query={quote(expression)}")
    return [it["metric"] for it in json.loads(body)["data"]["result"]] if status == 200 else []


class Agent(Host):
    def __init__(self):
        super().__init__()
        self.dir = WORK / self.netns
        self.dir.mkdir()

    def start(self):
        command = [*self.exec, BINARY, "agent", f"-config-file={self.dir / 'agent.json'}"]
        with (self.dir / "log").open("a") as log:
            self.process = subprocess.Popen(command, stdout=log, stderr=log)
        wait_for(f"{self.netns} starts", lambda: self.get("/livez")[0] == 200)

    def crash(self):
        self.process.kill()
        self.process.wait()

    def serf(self, *args):
        return subprocess.run([*self.exec, BINARY, *args], capture_output=True, check=False).returncode == 0

    def drop(self, *protocols):
        for protocol in protocols:
            for chain in ("INPUT", "OUTPUT"):
                run(*self.exec, "iptables", "-w", "-A", chain, "-p", protocol, "--dport", 7946, "-j", "DROP")

    def wait_for_status(self, member, status):
        path = f"/v1/members?name={member.netns}&status={status}"
        wait_for(f"{member.netns} is {status}", lambda: self.get(path)[1].startswith("[{"))


class Cluster:
    def __init__(self, job):
        self.job, self.agents, self.fired = job, [], set()

    def add(self, scraped=True, **config):
        """Starts an agent that joins the first one."""
        agent = Agent()
        seeds = [it.ip for it in self.agents[:1]]
        defaults = {"node_name": agent.netns, "http_addr": ":7374", "retry_join": seeds, "retry_interval": "1s"}
        (agent.dir / "agent.json").write_text(json.dumps(defaults | config))
        agent.start()
        self.agents.append(agent)
        if scraped:
            self.scrape(agent)
        return agent

    def scrape(self, agent):
        draft = agent.dir / "target"
        draft.write_text(json.dumps([{"targets": [f"{agent.ip}:7374"], "labels": {"job": self.job}}]))
        draft.rename(WORK / "targets" / f"{agent.netns}.json")

    def file(self, name, text):
        path = WORK / self.job / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return str(path)

    def expect(self, alert, **labels):
        selector = ",".join(f'{name}="{value}"' for name, value in {"job": self.job, **labels}.items())
        series = f'ALERTS{{alertname="{alert}",{selector}}}'
        wait_for(series, lambda: query(f"last_over_time({series}[10m])"))
        self.fired.add(alert)
        print(series, flush=True)


def healthy(cluster):
    """Uses all features correctly, including a service that is shut down. No alert may fire."""
    template = {"source": cluster.file("in", "{{ 1 }}"), "destination": cluster.file("out", "")}
    first = cluster.add(
        scraped=False,
        encrypt_key=KEYS[0],
        dns_addr=":8600",
        event_handlers=["true"],
        templates=[template],
        state={"a": "b"},
        services=[{"name": "web", "port": 80, "check": {"tcp": "127.0.0.1:7373", "timeout": "30s"}}],
    )
    second = cluster.add(scraped=False, encrypt_key=KEYS[0])
    third = cluster.add(scraped=False, encrypt_key=KEYS[0], services=[{"name": "batch", "port": 81}])
    for agent in (second, third):
        first.wait_for_status(agent, "alive")
    wait_for("the second is ready", lambda: second.get("/readyz")[0] == 200)
    # Without its `for` clause, a rule would fire before the first check has passed.
    wait_for("the service is up", lambda: '"web"' in second.get("/v1/services?state=up")[1])
    cluster.scrape(first)
    cluster.scrape(second)
    wait_for("a scrape", lambda: query('serf_service_instances_up{job="serf-healthy",service="batch"} == 1'))
    assert third.serf("leave")
    wait_for("a scrape", lambda: query('serf_service_instances_up{job="serf-healthy",service="batch"} == 0'))
    assert first.ip in run("dig", "+short", "-p8600", f"@{first.ip}", "web.service.serf")
    run("promtool", "check", "metrics", input=first.get("/metrics")[1])


def crashes(cluster):
    first = cluster.add()
    db = cluster.add(services=[{"name": "pg", "port": 5432}])
    cluster.add()
    for crash in range(3):
        first.wait_for_status(db, "alive")
        scraped = f'changes(serf_start_time_seconds{{instance="{db.ip}:7374"}}[10m]) == {crash}'
        wait_for(scraped, lambda scraped=scraped: query(scraped))
        db.crash()
        if crash < 2:
            first.wait_for_status(db, "failed")
            cluster.expect("SerfMemberFailed", member=db.netns)
            cluster.expect("SerfServiceDown", service="pg")
            cluster.expect("SerfAgentDown")
        db.start()
    cluster.expect("SerfMemberFlapping", member=db.netns)
    cluster.expect("SerfAgentRestarting")


def no_seed(cluster):
    agent = cluster.add(retry_join=[GATEWAY], dns_addr=":8600")
    cluster.expect("SerfAgentNotReady")
    cluster.expect("SerfAgentCutOff", reason="alone")
    assert "SERVFAIL" in run("dig", "-p8600", f"@{agent.ip}", "web.service.serf")
    cluster.expect("SerfDnsFailing")


def wrong_key(cluster):
    cluster.add(encrypt_key=KEYS[0])
    cluster.add(encrypt_key=KEYS[1])
    cluster.expect("SerfAgentCutOff", reason="cannot-decrypt")


def firewall(cluster):
    agents = [cluster.add() for _ in range(4)]
    for agent in agents[:3]:
        agents[3].wait_for_status(agent, "alive")
    agents[3].drop("udp")
    cluster.expect("SerfAgentDegraded", reason="udp-one-way")
    agents[3].drop("tcp")
    cluster.expect("SerfAgentDegraded", reason="slow")
    cluster.expect("SerfAgentDegraded", reason="doubt")
    cluster.expect("SerfClusterSplit")
    cluster.expect("SerfMajorityLost")


def brief_split(cluster: Cluster) -> None:
    first, *others = (cluster.add() for _ in range(3))
    for other in others:
        first.wait_for_status(other, "alive")
    wait_for("a scrape", lambda: query(f'serf_flaps_total{{instance="{first.ip}:7374"}}'))
    first.drop("udp", "tcp")
    for other in others:
        first.wait_for_status(other, "failed")
    run(*first.exec, "iptables", "-w", "-F")
    cluster.expect("SerfBriefSplit")


def relay(cluster: Cluster) -> None:
    _, one, other = (cluster.add() for _ in range(3))
    one.wait_for_status(other, "alive")
    other.wait_for_status(one, "alive")
    for chain, end in (("INPUT", "-s"), ("OUTPUT", "-d")):
        run(*one.exec, "iptables", "-w", "-A", chain, end, other.ip, "-j", "DROP")
    cluster.expect("SerfPartialPartition")
    cluster.expect("SerfNetworkLossy")


def no_tcp(cluster: Cluster) -> None:
    one, other = cluster.add(), cluster.add()
    one.wait_for_status(other, "alive")
    other.wait_for_status(one, "alive")
    one.drop("tcp")
    cluster.expect("SerfPartialPartition")


def stalls(cluster: Cluster) -> None:
    first, *_, member = (cluster.add() for _ in range(4))
    first.wait_for_status(member, "alive")

    def is_named_after_a_stall() -> bool:
        member.process.send_signal(signal.SIGSTOP)
        time.sleep(3)
        member.process.send_signal(signal.SIGCONT)
        time.sleep(3)
        return "serf_member_lossy{" in first.get("/metrics")[1]

    wait_for("a lossy member", is_named_after_a_stall)
    cluster.expect("SerfMemberLossy", member=member.netns)


def workload(cluster):
    agent = cluster.add(
        event_handlers=["user:deploy=exit 1", "user:slow=sleep 600", "user:slow=true"],
        handler_wait="1s",
        snapshot_path=cluster.file("snapshot", ""),
        templates=[{"source": cluster.file("in", "new"), "destination": cluster.file("out", ""), "check": "false"}],
        services=[{"name": "web", "port": 80, "check": {"args": ["sleep", "1.1"], "interval": "1s"}}],
    )
    assert agent.serf("event", "deploy") and agent.serf("event", "slow")
    cluster.expect("SerfHandlerFailed", script="exit 1")
    cluster.expect("SerfAgentDegraded", reason="handler-late")
    cluster.expect("SerfTemplateFailing")
    cluster.expect("SerfCheckSlow", id="web")
    agent.crash()
    agent.start()
    cluster.expect("SerfAgentNeedsAttention", warning="handler-loss")


def full_disk(cluster):
    disk = WORK / "disk"
    disk.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=64k", "disk", disk)
    agent = cluster.add(snapshot_path=str(disk / "snapshot"))
    (disk / "filler").write_bytes(bytes(shutil.disk_usage(disk).free))
    agent.serf("state", "-set", f"key={'x' * 20_000}")
    cluster.expect("SerfAgentNeedsAttention", warning="store")


def large_state(cluster):
    agent = cluster.add(http_auth="token", state={"key": "x" * 60_000})
    cluster.expect("SerfLocalStateNearLimit")
    for number in range(30):
        status, body = agent.get(f"/v1/state?scope=cluster&key={number}", b"x" * 60_000, Authorization="Bearer token")
        assert status == 200, body
    cluster.expect("SerfClusterStateNearLimit", scope="cluster")


def old_key(cluster):
    files = [cluster.file(f"{name}/keyring", json.dumps(KEYS[:1])) for name in "ab"]
    long_ago = time.time() - 40 * 365 * 86400
    os.utime(files[0], (long_ago, long_ago))
    first, second = (cluster.add(keyring_file=file) for file in files)
    first.wait_for_status(second, "alive")
    cluster.expect("SerfKeyOld")
    shutil.rmtree(Path(files[1]).parent)
    assert not first.serf("keys", "-rotate")
    cluster.expect("SerfAgentNeedsAttention", warning="key-rotation")


def upgrade(cluster):
    first, other = cluster.add(), Host()
    command = [*other.exec, "serf", "agent", "-node=old", f"-bind={other.ip}", f"-retry-join={first.ip}"]
    subprocess.Popen(command, stdout=subprocess.DEVNULL)
    cluster.expect("SerfMixedVersions")


def start_prometheus(rules):
    (WORK / "targets").mkdir(parents=True)
    # SerfAgentDown has its delay in its expression.
    rules = rules.replace("up offset 2m", "up offset 4s").replace('"serf.*"}[2m]', '"serf.*"}[4s]')
    (WORK / "rules.yml").write_text(re.sub(r"(?m)^ +for: .*\n", "", rules))
    config = {
        "global": {"scrape_interval": "2s", "evaluation_interval": "2s"},
        "rule_files": ["rules.yml"],
        "scrape_configs": [{"job_name": "serf", "file_sd_configs": [{"files": ["targets/*.json"]}]}],
    }
    (WORK / "prometheus.yml").write_text(json.dumps(config))
    options = ["--config.file=prometheus.yml", "--storage.tsdb.path=data", "--log.level=error"]
    subprocess.Popen(["prometheus", *options], cwd=WORK)


def main():
    enter()
    rules = (PACKAGING / "prometheus/alerts.yml").read_text()
    start_prometheus(rules)
    wait_for("SerfNoAgents", lambda: query('ALERTS{alertname="SerfNoAgents"}'))
    cases = [healthy, crashes, no_seed, wrong_key, firewall, brief_split, relay, no_tcp, stalls]
    cases += [workload, full_disk, large_state, old_key, upgrade]
    clusters = [Cluster(f"serf-{case.__name__}") for case in cases]
    with ThreadPoolExecutor(len(cases)) as pool:
        list(pool.map(lambda case, cluster: case(cluster), cases, clusters))
    untested = set(re.findall(r"alert: (\w+)", rules)).difference({"SerfNoAgents"}, *(it.fired for it in clusters))
    assert not untested, f"no case for {untested}"
    false_alarms = query('last_over_time(ALERTS{job="serf-healthy",alertname!="SerfNetworkLossy"}[10m])')
    # One late answer is a large share of the first few probes, so that rule is judged only now.
    false_alarms += query('ALERTS{job="serf-healthy"}')
    assert not false_alarms, false_alarms
    print("every alert has fired, and none in the healthy cluster")


if __name__ == "__main__":
    main()
