/** Members of the cluster, and what keeps it running: leadership, draining, replacement and snapshots. */

import { Component, h } from "preact";
import { change, get } from "../api/client";
import { freeDiskSpace } from "../api/disks";
import { connection, host } from "../api/nodes";
import { can } from "../api/permissions";
import { session } from "../api/session";
import type { ClusterMember } from "../api/schema";
import { memberState } from "../lib/members";
import { link } from "../lib/route";
import { bytes, count, duration, plural } from "../lib/time";
import { Live } from "../ui/live";
import { notify, notifyFailure } from "../ui/notices";
import { Badge, Field, Panel, Table, Time, value } from "../ui/parts";
import { download } from "./agents";

export interface Cluster {
    members: ClusterMember[];
    /** Whether a leader answers. Without it, `members` is what one node knows. */
    hasLeader: boolean;
    changing: boolean;
    feature_level: number;
    /** Free bytes by the id of the node. */
    disks: Map<number, number>;
}

/** Reads the members from the leader, or from the node in use if there is none. */
export async function readCluster(signal: AbortSignal): Promise<Cluster> {
    const known = await get("GET /v1/cluster", { stale: true, signal });
    const disks = await freeDiskSpace();
    if (known.leader === null) return { ...known, hasLeader: false, changing: false, disks };
    const list = await get("GET /v1/cluster/members", { signal });
    return { ...list, hasLeader: true, disks };
}

export function diskSpace(cluster: Cluster, member: ClusterMember): string {
    const free = cluster.disks.get(member.node_id);
    return free === undefined ? "–" : bytes(free);
}

export class ClusterPage extends Component<{}, { saved: number | null }> {
    state: { saved: number | null } = { saved: null };

    private async run(question: string, done: string, request: () => Promise<unknown>): Promise<void> {
        if (!window.confirm(question)) return;
        try {
            await request();
            notify(done);
        } catch (error) {
            notifyFailure(error);
        }
    }

    private async save(): Promise<void> {
        this.setState({ saved: 0 });
        try {
            const headers = { Authorization: `Bearer ${session.value?.token ?? ""}` };
            const response = await fetch(`${connection.value.node}/v1/cluster/snapshot`, { headers, credentials: "omit" });
            if (!response.ok || !response.body) throw new Error(`The node refused the snapshot: status ${response.status}.`);
            const parts: Uint8Array[] = [];
            const reader = response.body.getReader();
            for (let size = 0; ; ) {
                const { done, value: part } = await reader.read();
                if (done) break;
                parts.push(part);
                size += part.length;
                this.setState({ saved: size });
            }
            download(new Blob(parts), `muster-${new Date().toISOString().slice(0, 19).replace(/:/g, "")}.snapshot`);
            notify("Snapshot saved. It contains agent keys and password hashes: store it in a safe place.");
        } catch (error) {
            notifyFailure(error);
        } finally {
            this.setState({ saved: null });
        }
    }

    private row(member: ClusterMember, cluster: Cluster): JSX.Element {
        const name = member.name ?? `node ${member.node_id}`;
        const path = { node_id: member.node_id };
        const mayChange = can("cluster:update_config") && cluster.hasLeader;
        const button = (label: string, question: string, done: string, request: () => Promise<unknown>, isBad = false) => (
            <button type="button" class={isBad ? "danger" : ""} onClick={() => void this.run(question, done, request)}>{label}</button>
        );
        return (
            <tr key={String(member.node_id)}>
                <td>{name}</td>
                <td><Badge state={memberState(member, cluster.hasLeader)} /></td>
                <td>{member.lag === null ? "–" : count(member.lag)}</td>
                <td>{member.last_contact_ms === null ? "–" : `${duration(member.last_contact_ms)} ago`}</td>
                <td>{diskSpace(cluster, member)}</td>
                <td><a href={link(["agents"], { node: name, status: "active" })}>{count(member.active_agents ?? 0)}</a></td>
                <td>{member.version ?? "–"}{member.outdated ? " (holds back the feature level)" : ""}</td>
                <td><Time at={member.started_at} /></td>
                <td>{member.peer_address}</td>
                <td class="right">
                    {mayChange
                        ? <span class="actions">
                            {member.voter && !member.leader
                                ? button("Make leader", `Transfer the leadership to ${name}?`, `${name} becomes the leader.`, () => change("PUT /v1/cluster/leader", { query: { to: member.node_id } }))
                                : null}
                            {member.draining_since
                                ? button("End draining", `Let ${name} accept agents again?`, `${name} accepts agents again.`, () => change("DELETE /v1/cluster/members/{node_id}/draining", { path }))
                                : button("Drain", `Move ${plural(member.active_agents ?? 0, "agent")} from ${name} to the other nodes? It accepts no new ones until you end the draining.`, `${name} is being drained.`, () => change("PUT /v1/cluster/members/{node_id}/draining", { path }))}
                            {member.voter ? null : button("Make voter", `Make ${name} a voter?`, `${name} becomes a voter.`, () => change("PUT /v1/cluster/members/{node_id}/vote", { path }))}
                            {member.leader ? null : button("Remove", `Remove ${name} from the cluster permanently? To come back, it has to join as a new node.`, `${name} is being removed.`, () => change("DELETE /v1/cluster/members/{node_id}", { path }), true)}
                        </span>
                        : null}
                </td>
            </tr>
        );
    }

    render(): JSX.Element {
        const { saved } = this.state;
        return (
            <div>
                <header class="head">
                    <h1>Cluster</h1>
                    {can("cluster:snapshot")
                        ? <button type="button" disabled={saved !== null} onClick={() => void this.save()}>
                            {saved === null ? "Download snapshot" : `Downloading, ${bytes(saved)}`}
                        </button>
                        : null}
                </header>
                <Live
                    id="cluster"
                    kinds={["node", "session"]}
                    every={4_000}
                    load={readCluster}
                    render={(cluster: Cluster) => (
                        <div>
                            {cluster.hasLeader ? null : <p class="why" role="alert">The cluster has no leader: a majority of the nodes must run. Agents stay connected, but nothing can be changed.</p>}
                            {cluster.changing ? <p class="why" role="status">A change of the members is in progress.</p> : null}
                            <Table
                                label="Nodes"
                                head={["Node", "State", "Entries behind", "Last contact", "Free disk", "Agents", "Version", "Started", "Peer address", ""]}
                                empty="Your roles show no nodes."
                                rows={cluster.members.map((member) => this.row(member, cluster))}
                            />
                            {can("cluster:update_config") && cluster.hasLeader ? <NewMember members={cluster.members} /> : null}
                        </div>
                    )}
                />
                <p class="quiet">This page uses {host(connection.value.node)}.</p>
            </div>
        );
    }
}

/** Adds a node, or replaces a lost one. */
class NewMember extends Component<{ members: ClusterMember[] }, { id: string; address: string; old: string }> {
    state = { id: "", address: "", old: "" };

    private async send(event: Event): Promise<void> {
        event.preventDefault();
        const { id, address, old } = this.state;
        const path = { node_id: Number(id) };
        try {
            await change("PUT /v1/cluster/members/{node_id}", { path, query: { peer_address: address.trim() } });
            notify(`Node ${id} joins as a learner.`);
            if (!old) return;
            await change("PUT /v1/cluster/members/{node_id}/vote", { path, query: { instead_of: old } });
            notify(`Node ${id} replaces node ${old}.`);
        } catch (error) {
            notifyFailure(error);
        }
    }

    render(): JSX.Element {
        const { id, address, old } = this.state;
        const next = Math.max(0, ...this.props.members.map((member) => member.node_id)) + 1;
        return (
            <Panel title="Add or replace a node">
                <form class="fields" onSubmit={(event) => void this.send(event)}>
                    <Field label="Id of the new node" hint={`Such as ${next}. Start it with cluster.join = true first`}>
                        <input inputMode="numeric" required value={id} onInput={(event) => this.setState({ id: value(event) })} />
                    </Field>
                    <Field label="Peer address" hint="host:port, such as 192.0.2.4:1516">
                        <input required value={address} onInput={(event) => this.setState({ address: value(event) })} />
                    </Field>
                    <Field label="Replaces" hint="The new node takes over its vote">
                        <select value={old} onChange={(event) => this.setState({ old: value(event) })}>
                            <option value="">no node</option>
                            {this.props.members.filter((member) => member.voter && !member.leader).map((member) => (
                                <option key={String(member.node_id)} value={String(member.node_id)}>{member.name ?? `node ${member.node_id}`}</option>
                            ))}
                        </select>
                    </Field>
                    <button type="submit" disabled={!/^\d+$/.test(id) || !address.includes(":")}>{old ? "Replace" : "Add"}</button>
                </form>
            </Panel>
        );
    }
}
