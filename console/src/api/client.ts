/** Requests to the API. They continue on another node if one does not respond. */

import { isLeaderless } from "../lib/health";
import { RequestCounter } from "../lib/pace";
import { connection, health, NODES, responded, switchFrom, waitFor } from "./nodes";
import { type Arguments, methodAndPath, type Operation, type Query, type Read, type Write } from "./operations";
import { Problem, problemFrom, problemOf, reason, WITHOUT_QUORUM } from "./problem";
import type { Responses } from "./schema";
import { begin, end, endInAllTabs, remaining, type Session, session } from "./session";

export interface Options {
    /** Values of the parameters in the path. */
    path?: Record<string, string | number>;
    query?: Query;
    /** JSON body. */
    json?: unknown;
    /** Other body, with its media type. */
    body?: Blob;
    headers?: Record<string, string>;
    signal?: AbortSignal;
    /** Reads the state of one node, also without a majority. */
    stale?: boolean;
    /** Time until another node is tried, if the response may take longer than usual. */
    timeout?: number;
    /** The body of the response may take minutes. */
    isLarge?: boolean;
    /** The request has another method than `GET`, but changes nothing. After an expired login, it is repeated. */
    isDryRun?: boolean;
    /** The operation refuses idempotency keys. Therefore it is sent only once. */
    isSentOnce?: boolean;
    /** The request has no token, even if the user is logged in. */
    isAnonymous?: boolean;
}

/** Time after which another node is tried. A read usually takes milliseconds, and an election less than 2 s. */
const READ_TIMEOUT = 6_000;
const WRITE_TIMEOUT = 20_000;

/** Time for the body of a response, which begins when its head has arrived. Long lists take seconds. */
const BODY_TIMEOUT = 60_000;
const LARGE_BODY_TIMEOUT = 3_600_000;

/** Codes of a 503 that concerns one agent only. */
const AGENT_UNREACHABLE = [1118, 3022];

const NO_QUORUM = "the cluster has no quorum";

export const requests = new RequestCounter();

export function url(path: string, query: Query = {}): string {
    const pairs = Object.entries(query).filter(([, value]) => value !== undefined && String(value) !== "");
    const text = pairs.map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`).join("&");
    return text ? `${path}?${text}` : path;
}

/** Reads the body of a response. */
type Parse<T> = (response: Response) => Promise<T>;

const text: Parse<string> = (response) => response.text();

function json<T>(response: Response): Promise<T> {
    return response.json() as Promise<T>;
}

/** Reads JSON. Tries all nodes, and waits until one responds. */
export function get<O extends Read>(operation: O, ...[options]: Arguments<O, Options>): Promise<Responses[O]> {
    return read(operation, options ?? {}, json<Responses[O]>);
}

/** Reads a file that may not be text. */
export function getBytes<O extends Read>(operation: O, ...[options]: Arguments<O, Options>): Promise<Uint8Array> {
    return read(operation, options ?? {}, async (response) => new Uint8Array(await response.arrayBuffer()));
}

/** Reads JSON from this node, with one attempt. */
export function getFrom<O extends Read>(node: string, operation: O, ...[given]: Arguments<O, Options>): Promise<Responses[O]> {
    const options: Options = given ?? {};
    return send(node, operation, options, options.timeout ?? READ_TIMEOUT, json<Responses[O]>);
}

/** Without a leader, a read returns what the node in use knows. The banner says so. */
async function read<T>(operation: Read, options: Options, parse: Parse<T>): Promise<T> {
    for (let attempt = 0; ; attempt += 1) {
        const node = connection.value.node;
        const isStale = isLeaderless(health.value);
        try {
            const result = await send(node, operation, { ...options, stale: options.stale || isStale }, options.timeout ?? READ_TIMEOUT, parse);
            responded(node);
            return result;
        } catch (error) {
            if (options.signal?.aborted) throw error;
            const problem = problemFrom(error);
            if (problem.status === 401) {
                await loggedIn(options.signal);
                continue;
            }
            if (isStale !== isLeaderless(health.value)) continue;
            if (isStale && (problem.isTemporary || problem.reasons?.includes("needs_linearizable_read"))) {
                throw new Problem(`This data is unavailable while ${NO_QUORUM}.`, 503);
            }
            // 503: this node knows no leader, or it is overloaded. Another node may be better off.
            if (problem.status === 0) switchFrom(node);
            else if (problem.status === 503 && !AGENT_UNREACHABLE.includes(problem.code)) {
                if (attempt >= NODES.length) waitFor(`The cluster is unavailable: ${problem.detail}`);
                switchFrom(node);
            } else if (problem.status === 429) waitFor("You have hit the rate limit. Retrying shortly.");
            else {
                responded(node);
                throw problem;
            }
            await sleep(problem.status === 429 ? 5_000 : attempt < NODES.length ? 50 : 1_000, options.signal);
        }
    }
}

/**
 * Sends a change. If the connection is lost, it is repeated on the next node: the idempotency key prevents a second
 * execution. It is not repeated after an expired login, because the user may log in hours later.
 */
export async function change<O extends Write>(operation: O, ...[given]: Arguments<O, Options>): Promise<Responses[O]> {
    const options: Options = given ?? {};
    if (lacksQuorum()) throw new Problem(`Nothing was changed, because ${NO_QUORUM}.`, 503, 0, WITHOUT_QUORUM);
    const headers = options.isSentOnce ? options.headers : { ...options.headers, "Idempotency-Key": newKey() };
    let mayBeApplied = false;
    for (let attempt = 0; ; attempt += 1) {
        const node = connection.value.node;
        try {
            const result = await send(node, operation, { ...options, headers }, WRITE_TIMEOUT, json<Responses[O]>);
            responded(node);
            return result;
        } catch (error) {
            if (options.signal?.aborted) throw error;
            const problem = problemFrom(error);
            if (problem.status === 0) switchFrom(node);
            if (problem.status === 401 && options.isDryRun) {
                await loggedIn(options.signal);
                continue;
            }
            if (problem.isUnknown && !options.isDryRun) mayBeApplied = true;
            const mayPass = problem.status === 503 || problem.isUnknown;
            if (mayPass && !lacksQuorum() && !options.isSentOnce && attempt < 2 * NODES.length) {
                await sleep(attempt < NODES.length ? 200 : 1_000, options.signal);
                continue;
            }
            throw mayBeApplied ? unknownOutcome(problem) : notApplied(problem);
        }
    }
}

/** Returns the error of a change that no attempt has applied. */
function notApplied(last: Problem): Problem {
    if (last.status === 401) return new Problem("Nothing was changed, because you were logged out. Try again.", 401);
    if (last.isTemporary && lacksQuorum()) return new Problem(`Nothing was changed, because ${NO_QUORUM}.`, 503);
    return last.status === 0 ? new Problem("No node is responding.", 0) : last;
}

/** Returns the error of a change that an attempt may have applied. The last attempt may say the opposite, or advise a retry. */
function unknownOutcome(last: Problem): Problem {
    let cause = `The last attempt failed: ${last.detail}`;
    if (lacksQuorum()) cause = "The cluster has lost its quorum.";
    else if (last.status === 0) cause = "No node is responding.";
    else if (last.status === 401) cause = "You have been logged out.";
    else if (last.status === 429 || last.status === 503) cause = "The cluster is temporarily unavailable.";
    return new Problem(`The change may have been applied: check before you retry. ${cause}`, last.status);
}

function lacksQuorum(): boolean {
    return health.value.state === "no quorum";
}

function newKey(): string {
    return Array.from(crypto.getRandomValues(new Uint8Array(16)), (byte) => byte.toString(16).padStart(2, "0")).join("");
}

/** Sends a request to one node. A node may stop while it sends the body, so `parse` belongs to the request. */
async function send<T>(node: string, operation: Operation, options: Options, timeout: number, parse: Parse<T>): Promise<T> {
    const { method, path } = methodAndPath(operation, options.path);
    const headers: Record<string, string> = { ...options.headers };
    const current = headers.Authorization || options.isAnonymous ? null : session.value;
    if (current) headers.Authorization = `Bearer ${current.token}`;
    if (options.stale) headers["Muster-Consistency"] = "stale";
    if (options.json !== undefined) headers["Content-Type"] = "application/json";
    const init: RequestInit = { method, headers, credentials: "omit", cache: "no-store", referrerPolicy: "no-referrer" };
    if (options.json !== undefined) init.body = JSON.stringify(options.json);
    if (options.body) init.body = options.body;
    const aborter = new AbortController();
    const stop = () => aborter.abort();
    let timer = setTimeout(stop, timeout);
    if (options.signal?.aborted) stop();
    options.signal?.addEventListener("abort", stop);
    // Without a leader, only stale reads get a response. A change may still succeed after an election.
    const needsLeader = !options.stale && operation !== "GET /readyz";
    const unfollow = health.follow((now) => {
        if (needsLeader && (method === "GET" ? isLeaderless(now) : now.state === "no quorum")) stop();
    });
    requests.add(Date.now());
    try {
        const response = await fetch(node + url(path, options.query), { ...init, signal: aborter.signal });
        clearTimeout(timer);
        timer = setTimeout(stop, options.isLarge ? LARGE_BODY_TIMEOUT : BODY_TIMEOUT);
        if (response.ok) return await parse(response);
        const problem = await problemOf(response);
        if (response.status === 401 && current && session.value) {
            // Another tab may have renewed the token meanwhile.
            if (session.value.token !== current.token) return await send(node, operation, options, timeout, parse);
            end();
        }
        throw problem;
    } finally {
        clearTimeout(timer);
        unfollow();
        options.signal?.removeEventListener("abort", stop);
    }
}

export function sleep(milliseconds: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve, reject) => {
        const finish = () => {
            clearTimeout(timer);
            signal?.removeEventListener("abort", finish);
            if (signal?.aborted) reject(new DOMException("aborted", "AbortError"));
            else resolve();
        };
        const timer = setTimeout(finish, signal?.aborted ? 0 : milliseconds);
        signal?.addEventListener("abort", finish);
    });
}

/** Waits until the user has logged in again. */
function loggedIn(signal?: AbortSignal): Promise<void> {
    if (session.value) return Promise.resolve();
    return new Promise((resolve, reject) => {
        const unfollow = session.follow((current) => {
            if (!current) return;
            unfollow();
            resolve();
        });
        signal?.addEventListener("abort", () => {
            unfollow();
            reject(new DOMException("aborted", "AbortError"));
        });
    });
}

/** Logs in with a user name and a password. */
export async function logIn(user: string, password: string): Promise<void> {
    const bytes = new TextEncoder().encode(`${user}:${password}`);
    const basic = btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
    for (let attempt = 0; ; attempt += 1) {
        const node = connection.value.node;
        try {
            const options = { query: { raw: true }, headers: { Authorization: `Basic ${basic}` } };
            const token = await send(node, "POST /security/user/authenticate", options, WRITE_TIMEOUT, text);
            responded(node);
            begin(token);
            return;
        } catch (error) {
            if (error instanceof Problem && error.status !== 503) throw error;
            if (lacksQuorum()) throw new Problem(`You cannot log in while ${NO_QUORUM}.`, 503);
            switchFrom(node);
            if (attempt >= NODES.length) throw error instanceof Problem ? error : new Problem("No node is responding.", 0);
        }
    }
}

/** Sends a step of single sign-on to the first node that responds. All nodes use one provider, so a refusal is final. */
export async function sendBeforeLogin<O extends Write>(operation: O, body: unknown): Promise<Responses[O]> {
    for (let attempt = 0; ; attempt += 1) {
        const node = connection.value.node;
        try {
            const result = await send(node, operation, { json: body, isAnonymous: true }, WRITE_TIMEOUT, json<Responses[O]>);
            responded(node);
            return result;
        } catch (error) {
            if (lacksQuorum()) throw new Problem(`You cannot log in while ${NO_QUORUM}.`, 503);
            if (error instanceof Problem) throw error;
            switchFrom(node);
            if (attempt >= NODES.length) throw new Problem("No node is responding.", 0);
        }
    }
}

/**
 * Ends the login in the cluster, so that no copy of its token works. The page removes the token first, because no node
 * may respond.
 */
export function logOut(): void {
    const current = session.value;
    endInAllTabs();
    if (!current) return;
    const headers = { Authorization: `Bearer ${current.token}` };
    change("DELETE /v1/token", { headers }).catch((error) => console.debug("the login was not ended", reason(error)));
}

/**
 * Renews the token when a third of its lifetime is left. Only one tab does so at a time, because an identity provider may
 * end a login if it gets a refresh token twice.
 */
export function renewSession(): void {
    let refused = "";
    const isDue = (current: Session | null): current is Session =>
        !!current && current.token !== refused && remaining(current) <= (current.until - current.from) / 3;
    const renew = async (lock: Lock | null) => {
        const current = session.value;
        if (!lock || !isDue(current)) return;
        try {
            const renewed = await change("POST /v1/token");
            if (session.value) begin(renewed.token);
            // The other tabs must receive the new token before they can get the lock.
            await sleep(1_000);
        } catch (error) {
            // A refusal without a code is final, so the user has to log in again. Until the token expires, the page works.
            if (error instanceof Problem && error.status === 403 && !error.code) refused = current.token;
            console.debug("the token was not renewed", reason(error));
        }
    };
    setInterval(async () => {
        if (session.value && remaining(session.value) <= 0) end();
        else if (isDue(session.value)) await navigator.locks.request("muster-renewal", { ifAvailable: true }, renew);
    }, 5_000);
}
