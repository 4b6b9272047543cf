/**
 * Keeps `health` current. Usually, this is one request to the leader. If it fails, each node is asked what it knows, which
 * needs no quorum.
 */

import type { Health } from "../lib/health";
import { withoutLeader } from "../lib/members";
import { getFrom } from "./client";
import { connection, doubts, health, LISTED, NODES, use } from "./nodes";
import { can } from "./permissions";
import { problemFrom } from "./problem";
import type { Cluster } from "./schema";
import { session } from "./session";

/** Time between two checks, while the cluster is ready and while it is not. */
const INTERVAL = 5_000;
const INTERVAL_IN_TROUBLE = 2_000;

const TIMEOUT = 3_000;

/** Time after which trouble counts as an outage. A silent leader is usually replaced within 3 s. */
const OUTAGE_AFTER = 3_500;

/** Reasons of a node that is not ready because it has no working leader. */
const NO_LEADER = ["no_leader", "reads_fail"];

/** What one node says. */
interface Report {
    node: string;
    hasLeader: boolean;
    cluster?: Cluster;
}

let running: Promise<void> | undefined;
let timer: number | undefined;
let troubleSince: number | undefined;

export function followHealth(): void {
    const check = () => void checkHealth();
    session.follow(() => void Promise.resolve(running).then(check));
    doubts.follow(() => {
        if (health.value.state === "ready") check();
    });
    document.addEventListener("visibilitychange", () => document.hidden || check());
    check();
}

/** Checks now, unless a check runs. */
export function checkHealth(): Promise<void> {
    window.clearTimeout(timer);
    running ??= read().then((next) => {
        running = undefined;
        health.set(next);
        timer = window.setTimeout(() => document.hidden || checkHealth(), troubleSince ? INTERVAL_IN_TROUBLE : INTERVAL);
    });
    return running;
}

async function read(): Promise<Health> {
    const former = health.value;
    const ready = troubleSince ? undefined : await askLeader();
    if (ready) return ready;
    const reports = (await Promise.all(NODES.map(askNode))).filter((report): report is Report => report !== undefined);
    const led = reports.filter((report) => report.hasLeader);
    const candidates = led.length > 0 ? led : reports;
    const chosen = candidates.find((report) => report.node === connection.value.node) ?? candidates[0];
    if (chosen) use(chosen.node);
    if (led.length > 0) {
        troubleSince = undefined;
        return (await askLeader()) ?? former;
    }
    troubleSince ??= Date.now();
    const isOutage = Date.now() - troubleSince >= OUTAGE_AFTER;
    const responding = new Set(reports.map((report) => report.cluster?.local.node_id));
    // If no node responds, the last verdicts are out of date.
    const known = chosen ? chosen.cluster?.members ?? [] : former.members.map((member) => ({ ...member, health: undefined }));
    const members = known.map((member) => withoutLeader(member, responding.has(member.node_id)));
    if (!chosen) return isOutage ? { state: "unreachable", members, changing: false } : former;
    const addresses = { all: LISTED.length, responding: Math.max(1, reports.filter(({ node }) => LISTED.includes(node)).length) };
    return { state: isOutage ? "no quorum" : "electing", members, changing: false, dataFrom: chosen.cluster?.clock, addresses };
}

function mayReadMembers(): boolean {
    return session.value !== null && can("cluster:read");
}

/** Returns the health if a leader responds. */
async function askLeader(): Promise<Health | undefined> {
    const { node } = connection.value;
    if (mayReadMembers()) {
        try {
            const { members, changing } = await getFrom(node, "GET /v1/cluster/members", { timeout: TIMEOUT });
            return { state: "ready", members, changing };
        } catch (error) {
            const problem = problemFrom(error);
            if (problem.isTemporary) return undefined;
            if (problem.status === 429 && health.value.state === "ready") return health.value;
        }
    }
    return (await probe(node))?.hasLeader ? { state: "ready", members: [], changing: false } : undefined;
}

async function askNode(node: string): Promise<Report | undefined> {
    if (!mayReadMembers()) return probe(node);
    try {
        // With its own header, a request does not end the login if a node that lags refuses the token.
        const headers = { Authorization: `Bearer ${session.value?.token}` };
        const cluster = await getFrom(node, "GET /v1/cluster", { stale: true, timeout: TIMEOUT, headers });
        return report(node, cluster.local.not_ready_reasons, cluster);
    } catch (error) {
        return problemFrom(error).status === 0 ? undefined : probe(node);
    }
}

/** Asks a node without a token. */
async function probe(node: string): Promise<Report | undefined> {
    try {
        await getFrom(node, "GET /readyz", { timeout: TIMEOUT });
        return report(node, []);
    } catch (error) {
        const { type, reasons } = problemFrom(error);
        // Only a node names the type of a problem. A balancer without nodes responds with 503 too.
        return type ? report(node, reasons) : undefined;
    }
}

/** A refusal without reasons, such as that of a rate limit, is no proof of a leader. */
function report(node: string, reasons: string[] | undefined, cluster?: Cluster): Report | undefined {
    if (reasons?.includes("stopped")) return undefined;
    return { node, hasLeader: reasons?.every((reason) => !NO_LEADER.includes(reason)) ?? false, cluster };
}
