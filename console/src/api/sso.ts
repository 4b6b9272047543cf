/**
 * Single sign-on. The browser goes to the identity provider, and returns to `/` with a code. A node exchanges the code for
 * a token. Meanwhile, `sessionStorage` has the verifier without which the code is useless.
 */

import { Observable } from "../lib/emitter";
import { type Attempt, belongsTo, challengeOf, codeOf, isResponse, newVerifier } from "../lib/sso";
import { sendBeforeLogin } from "./client";
import { connection, HOME, host } from "./nodes";
import { reason } from "./problem";
import { begin, session } from "./session";

const KEY = "muster-sso";
const REDIRECT_URI = `${HOME}/`;

const IDLE = { isBusy: false, problem: "" };

export const ssoProgress = new Observable(IDLE);

async function report(step: () => Promise<void>): Promise<void> {
    ssoProgress.set({ isBusy: true, problem: "" });
    try {
        await step();
        ssoProgress.set(IDLE);
    } catch (error) {
        ssoProgress.set({ isBusy: false, problem: reason(error) });
    }
}

/** Opens the page of the provider. With `isExtraTab`, this page keeps its forms, and gets the session from the new tab. */
export function startSso(isExtraTab: boolean): Promise<void> {
    return report(async () => {
        // Browsers open a tab only right after a click.
        const tab = isExtraTab ? window.open() : window;
        if (!tab) throw new Error("Your browser blocked the login tab. Allow pop-ups for this page, or log in from a new tab.");
        try {
            await sendToProvider(tab, isExtraTab);
        } catch (error) {
            if (isExtraTab) tab.close();
            throw error;
        }
    });
}

async function sendToProvider(tab: Window, isExtraTab: boolean): Promise<void> {
    const verifier = newVerifier();
    const json = { redirect_uri: REDIRECT_URI, code_challenge: await challengeOf(verifier) };
    const { authorization_url: address, state } = await sendBeforeLogin("POST /v1/login/sso/start", json);
    const { node } = connection.value;
    if (node !== HOME) throw new Error(`The login would return to ${host(HOME)}, which is not available. Open ${node}, and log in there.`);
    if (!/^https?:\/\//i.test(address)) throw new Error("The identity provider did not return an HTTP(S) login URL. Check api.oidc.issuer.");
    const attempt: Attempt = { state, verifier, page: location.hash, isExtraTab };
    tab.sessionStorage.setItem(KEY, JSON.stringify(attempt));
    // The page of the provider must not be able to navigate this one.
    if (isExtraTab) tab.opener = null;
    tab.location.assign(address);
}

/** Removes and returns the attempt of this tab, if this response belongs to it. */
function takeAttempt(query: URLSearchParams): Attempt | undefined {
    const attempt = JSON.parse(sessionStorage.getItem(KEY) ?? "null") as Attempt | null;
    if (!attempt || !belongsTo(query, attempt.state)) return undefined;
    sessionStorage.removeItem(KEY);
    return attempt;
}

/** Finishes a login if the provider has sent the browser here. Call it before the first page reads the address. */
export function finishSso(): void {
    session.follow((current) => current && ssoProgress.set(IDLE));
    const query = new URLSearchParams(location.search);
    if (!isResponse(query)) return;
    const attempt = takeAttempt(query);
    history.replaceState(null, "", `/${attempt?.page ?? ""}`);
    if (!attempt && session.value) return; // Back has led to the provider again
    void report(async () => {
        // Any site can link to this address. So the page shows no text of a response that it did not request.
        if (!attempt) throw new Error("This login was started in another tab or is no longer valid. Log in again.");
        const json = { redirect_uri: REDIRECT_URI, code: codeOf(query), code_verifier: attempt.verifier };
        begin((await sendBeforeLogin("POST /v1/login/sso/finish", json)).token);
        if (attempt.isExtraTab) window.close();
    });
}
