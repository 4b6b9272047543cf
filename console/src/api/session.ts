/**
 * The login of the user. The token is in `sessionStorage`, so it ends with the tab. Other tabs of this node get it
 * through a channel that only pages of this address can use.
 *
 * The API accepts the token only in a header. A page of another site can therefore send no request in the user's name.
 */

import { Observable } from "../lib/emitter";

export interface Session {
    token: string;
    user: string;
    /** Start and end of the token, in milliseconds by the clock of the cluster. */
    from: number;
    until: number;
    /** When the browser received the token, by its own clock. */
    received: number;
}

const KEY = "muster-session";

export const session = new Observable<Session | null>(stored());

/** A new tab requests the session, and the other tabs respond with it. */
const tabs = new BroadcastChannel(KEY);

tabs.onmessage = ({ data }: MessageEvent<Session | "ask" | "end">) => {
    if (data === "end") end(true);
    else if (data !== "ask") {
        if (!session.value || session.value.from < data.from) store(data);
    } else if (session.value) tabs.postMessage(session.value);
};
if (!session.value) tabs.postMessage("ask");

function stored(): Session | null {
    try {
        const saved = JSON.parse(sessionStorage.getItem(KEY) ?? "null") as Session | null;
        return saved && remaining(saved) > 0 ? saved : null;
    } catch {
        return null;
    }
}

/** Returns how long the token is still valid, in milliseconds. It uses only differences, so a wrong clock does no harm. */
export function remaining(current: Session, now = Date.now()): number {
    return current.until - current.from - (now - current.received);
}

/** Reads the claims of a token. The node verifies it; the page only needs the name and the times. */
export function read(token: string, received = Date.now()): Session {
    const part = (token.split(".")[1] ?? "").replace(/-/g, "+").replace(/_/g, "/");
    const bytes = Uint8Array.from(atob(part), (character) => character.charCodeAt(0));
    const claims = JSON.parse(new TextDecoder().decode(bytes)) as { sub: string; nbf: number; exp: number };
    return { token, user: claims.sub, from: claims.nbf * 1000, until: claims.exp * 1000, received };
}

function store(next: Session): void {
    sessionStorage.setItem(KEY, JSON.stringify(next));
    session.set(next);
}

/** Starts or renews the session in all tabs. */
export function begin(token: string): void {
    const next = read(token);
    store(next);
    tabs.postMessage(next);
}

/** Whether the last session ended by itself, so that the user can continue after a login. */
export let hasExpired = false;

/** Ends the session in this tab, because its token is not valid any more. */
export function end(isLogout = false): void {
    hasExpired = !isLogout;
    sessionStorage.removeItem(KEY);
    session.set(null);
}

/** Ends the session in all tabs. Other programs of the same user keep their tokens. */
export function endInAllTabs(): void {
    tabs.postMessage("end");
    end(true);
}
