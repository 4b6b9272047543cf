/** Operations on the whole cluster. The cluster page and the palette offer them. */

import repeat from "bootstrap-icons/arrow-repeat.svg";
import checks from "bootstrap-icons/check2-square.svg";
import fingerprint from "bootstrap-icons/fingerprint.svg";
import key from "bootstrap-icons/key.svg";
import shield from "bootstrap-icons/shield-lock.svg";
import shuffle from "bootstrap-icons/shuffle.svg";
import { change, get, getBytes, getFrom, sleep } from "../../api/client";
import { health, NODES } from "../../api/nodes";
import { Problem } from "../../api/problem";
import type { Failure, StateHash } from "../../api/schema";
import { spare, votes } from "../../lib/health";
import { nameIn } from "../../lib/members";
import { bytes, count, plural } from "../../lib/time";
import { ask } from "../kit/confirmation";
import { download } from "../kit/download";
import { notify, notifyFailure } from "../notices";

export interface Operation {
    title: string;
    about: string;
    icon: string;
    permission: string;
    topic: "Maintenance" | "Keys";
    /** Asks first, unless the operation only reads. */
    start: () => void;
}

export const OPERATIONS: Operation[] = [
    { topic: "Maintenance", title: "Restart all nodes", about: "Performs a rolling restart, which applies configuration changes.", icon: repeat, permission: "cluster:restart", start: () => restart() },
    { topic: "Maintenance", title: "Rebalance agents", about: "Spreads agents evenly across the nodes.", icon: shuffle, permission: "cluster:update_config", start: rebalance },
    { topic: "Maintenance", title: "Check configurations", about: "Validates each node's configuration before a restart.", icon: checks, permission: "cluster:read", start: () => report(validate()) },
    { topic: "Maintenance", title: "Check consistency", about: "Checks that the nodes have the same data.", icon: fingerprint, permission: "cluster:read", start: () => report(compareStates()) },
    { topic: "Keys", title: "Export agent keys", about: "Saves a client.keys file for a Wazuh manager.", icon: key, permission: "agent:export", start: exportKeys },
    { topic: "Keys", title: "Rotate signing key", about: "Logs everyone out. Use it if a token or snapshot has leaked.", icon: shield, permission: "security:revoke", start: replaceKey },
];

/** Time until a node begins to send a large file, has read its whole state, or has had its manager's configuration checked. */
const SLOW = 130_000;

function report(result: Promise<string>): void {
    result.then((text) => notify(text), notifyFailure);
}

function refuseFailures(failures: Failure[], start: string): void {
    if (failures.length > 0) throw new Problem(`${start} ${failures.map(({ id, error }) => `${id.join(", ")}: ${error.message}`).join("; ")}`, 409);
}

/** Restarts the node with this name, or all, but no manager. */
export function restart(name?: string): void {
    const risk = spare(votes(health.value.members)) > 0 ? "The API stays available." : "The cluster has no fault tolerance, so changes are blocked while a voter restarts.";
    ask({
        title: name ? `Restart ${name}?` : "Restart all nodes?",
        body: `${name ? "Its agents" : "The nodes restart one at a time, and the restart stops if one does not come back. Each node's agents"} move to other nodes first. ${risk}`,
        action: name ? `Restart ${name}` : "Restart nodes",
        run: async () => {
            const { data } = await change("PUT /cluster/restart", { query: { nodes_list: name, managers: false }, isSentOnce: true });
            if (data.affected_items.length > 0) notify(`Restart requested: ${data.affected_items.join(", ")}. Follow the progress on the Cluster page.`);
            if (data.affected_items.length === 0) refuseFailures(data.failed_items, "No node was restarted.");
            else if (data.failed_items.length > 0) notifyFailure(`Not restarted: ${data.failed_items.flatMap(({ id }) => id).join(", ")}.`);
        },
    });
}

function rebalance(): void {
    const surplus = health.value.members.reduce((sum, member) => sum + (member.surplus_agents ?? 0), 0);
    ask({
        title: "Rebalance the agents?",
        body: surplus > 0
            ? `Up to ${plural(surplus, "agent")} will reconnect in batches. Agents with slow retry settings stay.`
            : "No node is more than 10% above an even share of the agents, so no agents would move.",
        action: "Rebalance",
        run: async () => notify((await change("PUT /v1/cluster/rebalance")).message),
    });
}

async function validate(): Promise<string> {
    const { data } = await get("GET /cluster/configuration/validation", { timeout: SLOW });
    refuseFailures(data.failed_items, "The check failed.");
    return `The configuration is valid on ${data.affected_items.map(({ name }) => name).join(", ")}.`;
}

/** Attempts to find all nodes at the same log index. Only then their hashes can be compared. */
const COMPARISONS = 5;

async function compareStates(): Promise<string> {
    for (let attempt = 0; attempt < COMPARISONS; attempt += 1) {
        const replies = await Promise.all(NODES.map((node) => getFrom(node, "GET /v1/cluster/state", { stale: true, timeout: SLOW }).catch(() => null)));
        const states = [...new Map(replies.filter((state): state is StateHash => state !== null).map((state) => [state.node_id, state])).values()];
        const [first] = states;
        if (states.length < 2) throw new Error(`A comparison needs two nodes, but your browser can only reach ${states.length}.`);
        if (states.every(({ index }) => index === first.index)) {
            if (states.every(({ sha256 }) => sha256 === first.sha256)) return `${states.length} nodes have the same state at log index ${count(first.index)}.`;
            const hashes = states.map(({ node_id, sha256 }) => `${nameIn(health.value.members, node_id)} has ${sha256.slice(0, 12)}`).join(", ");
            throw new Error(`The states differ at log index ${count(first.index)}: ${hashes}. Save a snapshot, and keep the nodes' logs.`);
        }
        await sleep(300);
    }
    throw new Error("Could not compare the nodes, because the data kept changing during the check. Try again when the cluster is less busy.");
}

function saveFile(content: Uint8Array, name: string): void {
    download(new Blob([content]), name);
    notify(`Saved ${name}, ${bytes(content.length)}.`);
}

function exportKeys(): void {
    ask({
        title: "Export the keys of all agents?",
        body: "Anyone with this file can impersonate any of your agents. The audit log records the export.",
        action: "Export",
        run: async () => saveFile(await getBytes("GET /v1/export/client-keys", { timeout: SLOW, isLarge: true }), "client.keys"),
    });
}

/** Asks, and replaces the key that signs the tokens of users. */
export function replaceKey(): void {
    ask({
        title: "Rotate the signing key?",
        body: "All users will be logged out, including you and any scripts. Passwords, enrollment tokens and agents are not affected.",
        action: "Rotate key",
        isDangerous: true,
        run: async () => notify((await change("POST /v1/cluster/signing-key")).message),
    });
}
