/** The Wazuh managers beside the nodes, and whether each interface to them works. */

import plug from "bootstrap-icons/plug.svg";
import { h } from "preact";
import { get } from "../../api/client";
import type { ClusterMember, ClusterProblem, RulesetHostInfo } from "../../api/schema";
import { link } from "../../lib/route";
import { type InterfaceState, interfacesOf } from "../../lib/settings/interfaces";
import { plural } from "../../lib/time";
import { CopyBlock } from "../../ui/kit/copy_block";
import { EmptyState } from "../../ui/kit/empty_state";
import { PageHeader } from "../../ui/kit/page_header";
import { Live } from "../../ui/live";
import { Badge, Panel } from "../../ui/parts";
import { HostState } from "./ruleset";

/** Faults have no events, so they are read again after this time. */
const REFRESH = 10_000;

/** Problems that are read. Faults of interfaces come before those of agents. */
const PROBLEMS = 500;

interface Data {
    members: ClusterMember[];
    hosts: RulesetHostInfo[];
    problems: ClusterProblem[];
}

async function load(signal: AbortSignal): Promise<Data> {
    const [{ members }, { hosts }, { problems }] = await Promise.all([
        get("GET /v1/cluster", { signal }),
        get("GET /v1/ruleset", { signal }),
        get("GET /v1/problems", { query: { limit: PROBLEMS }, signal }),
    ]);
    return { members, hosts, problems };
}

export function ManagersPage(): JSX.Element {
    return (
        <div>
            <PageHeader title="Managers" about="Each node passes events, agents and the ruleset to the Wazuh manager on its host." />
            <Live id="managers" kinds={[]} every={REFRESH} load={load} render={nodes} />
        </div>
    );
}

function nodes(data: Data): JSX.Element {
    return (
        <div>
            {data.hosts.length === 0
                ? <EmptyState icon={plug} title="No Wazuh manager connected" text="To get alerts, you need a Wazuh manager to analyse the events. To create a cluster with managers, install muster on each manager's host, and run this on the master. Its output includes a join command for each of the other hosts:">
                    <CopyBlock text="muster host init" label="command" />
                </EmptyState>
                : null}
            <div class={data.hosts.length === 0 ? "nodes" : "columns"}>{data.members.map((member) => (member.name ? node(member.name, Boolean(member.lease_until), data) : null))}</div>
        </div>
    );
}

function node(name: string, isRunning: boolean, { hosts, problems }: Data): JSX.Element {
    const host = hosts.find((one) => one.node === name);
    const interfaces = interfacesOf(name, host !== undefined, problems);
    const faults = interfaces.filter((one) => one.fault).length;
    if (!isRunning) return <Panel key={name} title={name} action={<Badge state="unreachable" />}><p class="quiet">The node is unreachable, so the state of its connections to the manager is unknown.</p></Panel>;
    const badge = faults > 0 ? <Badge state={plural(faults, "fault")} tone="bad" /> : <Badge state={host ? "no faults" : "no manager"} tone={host ? "good" : "idle"} />;
    return (
        <Panel key={name} title={name} action={badge}>
            <ul class="list">{interfaces.map((one) => row(one, host))}</ul>
            {faults > 0 ? <p>Run <code>muster manager check</code> on this host for a suggested fix.</p> : null}
            <p><a href={link(["managers", name])}>Statistics, configuration and log</a></p>
        </Panel>
    );
}

function row({ name, purpose, fault }: InterfaceState, host: RulesetHostInfo | undefined): JSX.Element {
    const fine = name === "ruleset" && host ? <HostState host={host} /> : <Badge state="no fault" tone="good" />;
    return (
        <li key={name}>
            <div class="beside"><span><b>{name}</b> <span class="quiet">{purpose}</span></span>{fault ? <Badge state="fault" tone="bad" /> : fine}</div>
            {fault ? <p class="finding bad">{fault}</p> : null}
        </li>
    );
}
