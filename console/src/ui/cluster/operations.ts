/** Operations on the whole cluster. The cluster page and the palette offer them. */

import repeat from "bootstrap-icons/arrow-repeat.svg";
import checks from "bootstrap-icons/check2-square.svg";
import save from "bootstrap-icons/download.svg";
import fingerprint from "bootstrap-icons/fingerprint.svg";
import key from "bootstrap-icons/key.svg";
import shield from "bootstrap-icons/shield-lock.svg";
import shuffle from "bootstrap-icons/shuffle.svg";
import { change, get, getBytes, getFrom, sleep } from "../../api/client";
import { health, NODES } from "../../api/nodes";
import { Problem } from "../../api/problem";
import type { Failure, StateHash } from "../../api/schema";
import { spare, votes } from "../../lib/health";
import { bytes, count, plural } from "../../lib/time";
import { ask } from "../kit/confirmation";
import { download } from "../kit/download";
import { notify, notifyFailure } from "../notices";

export interface Operation {
    title: string;
    about: string;
    icon: string;
    permission: string;
    topic: "Maintenance" | "Backup and keys";
    /** Asks first, unless the operation only reads. */
    start: () => void;
}

export const OPERATIONS: Operation[] = [
    { topic: "Maintenance", title: "Restart all nodes", about: "One after the other, with their new configuration.", icon: repeat, permission: "cluster:restart", start: () => restart() },
    { topic: "Maintenance", title: "Rebalance agents", about: "Moves agents from nodes that have more than their share.", icon: shuffle, permission: "cluster:update_config", start: rebalance },
    { topic: "Maintenance", title: "Check configurations", about: "Finds errors in the files of the nodes before a restart.", icon: checks, permission: "cluster:read", start: () => report(validate()) },
    { topic: "Maintenance", title: "Compare states", about: "Checks that the nodes have the same data.", icon: fingerprint, permission: "cluster:read", start: () => report(compareStates()) },
    { topic: "Backup and keys", title: "Download snapshot", about: "The whole state, from which a new cluster can start.", icon: save, permission: "cluster:snapshot", start: saveSnapshot },
    { topic: "Backup and keys", title: "Export agent keys", about: "The file client.keys, for a Wazuh manager.", icon: key, permission: "agent:export", start: exportKeys },
    { topic: "Backup and keys", title: "Replace signing key", about: "Ends all logins, if a token or a snapshot was stolen.", icon: shield, permission: "security:revoke", start: replaceKey },
];

/** Time until a node begins to send a large file, or has read its whole state. */
const SLOW = 60_000;

function report(result: Promise<string>): void {
    result.then((text) => notify(text), notifyFailure);
}

function refuseFailures(failures: Failure[], start: string): void {
    if (failures.length > 0) throw new Problem(`${start} ${failures.map(({ id, error }) => `${id.join(", ")}: ${error.message}`).join("; ")}`, 409);
}

/** Feature level from which a restart of nodes includes their managers by default. */
const MANAGER_RESTART_LEVEL = 8;

/** Restarts the node with this name, or all, but no manager. */
export function restart(name?: string): void {
    const risk = spare(votes(health.value.members)) > 0 ? "The API stays available." : "No other voter can step in, so changes are impossible while a voter restarts.";
    ask({
        title: name ? `Restart ${name}?` : "Restart all nodes?",
        body: `${name ? "Its agents" : "The nodes restart one after the other. If one does not return, no further one restarts. The agents of each node"} move to the others first. ${risk}`,
        action: name ? `Restart ${name}` : "Restart nodes",
        run: async () => {
            // Below this level, no manager restarts, and a node of an earlier version refuses the parameter.
            const managers = (await get("GET /v1/cluster")).feature_level >= MANAGER_RESTART_LEVEL ? false : undefined;
            const { data } = await change("PUT /cluster/restart", { query: { nodes_list: name, managers }, isSentOnce: true });
            if (data.affected_items.length > 0) notify(`Restart ordered: ${data.affected_items.join(", ")}. The cluster page shows the progress.`);
            if (data.affected_items.length === 0) refuseFailures(data.failed_items, "No node restarts.");
            else if (data.failed_items.length > 0) notifyFailure(`Not restarted: ${data.failed_items.flatMap(({ id }) => id).join(", ")}.`);
        },
    });
}

function rebalance(): void {
    const surplus = health.value.members.reduce((sum, member) => sum + (member.surplus_agents ?? 0), 0);
    ask({
        title: "Rebalance the agents?",
        body: surplus > 0
            ? `About ${plural(surplus, "agent")} will connect again, in batches. Agents choose their next node, so some move twice.`
            : "No node has a tenth more than its share now, so no agent would move.",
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
        if (states.length < 2) throw new Error(`A comparison needs two nodes, but your browser reaches ${states.length}.`);
        if (states.every(({ index }) => index === first.index)) {
            if (states.every(({ sha256 }) => sha256 === first.sha256)) return `${states.length} nodes have the same state at log index ${count(first.index)}.`;
            const hashes = states.map(({ node_id, sha256 }) => `node ${node_id} has ${sha256.slice(0, 12)}`).join(", ");
            throw new Error(`The states differ at log index ${count(first.index)}: ${hashes}. Save a snapshot, and keep the logs of the nodes.`);
        }
        await sleep(300);
    }
    throw new Error("The nodes were never at the same log index. Compare them when less changes.");
}

function saveFile(content: Uint8Array, name: string): void {
    download(new Blob([content]), name);
    notify(`Saved ${name}, ${bytes(content.length)}.`);
}

function saveSnapshot(): void {
    const name = `muster-${new Date().toISOString().slice(0, 19).replace(/:/g, "")}.snapshot`;
    ask({
        title: "Download a snapshot?",
        body: "It contains all agent keys and password hashes. Store it in a safe place.",
        action: "Download",
        run: async () => saveFile(await getBytes("GET /v1/cluster/snapshot", { timeout: SLOW, isLarge: true }), name),
    });
}

function exportKeys(): void {
    ask({
        title: "Export the keys of all agents?",
        body: "With this file, anybody can act as any of your agents. The audit log records the export.",
        action: "Export",
        run: async () => saveFile(await getBytes("GET /v1/export/client-keys", { timeout: SLOW, isLarge: true }), "client.keys"),
    });
}

/** Asks, and replaces the key that signs the tokens of users. */
export function replaceKey(): void {
    ask({
        title: "Replace the signing key?",
        body: "All users are logged out, also you and all scripts. Passwords, enrollment tokens and agents are not affected.",
        action: "Replace key",
        isDangerous: true,
        run: async () => notify((await change("POST /v1/cluster/signing-key")).message),
    });
}
