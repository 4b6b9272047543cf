/** The parts of single sign-on that need no browser: the proof key (RFC 7636), and the response of the provider. */

/** A login that waits for the provider. */
export interface Attempt {
    state: string;
    verifier: string;
    /** Address of the page that the user wanted: everything from `#`. */
    page: string;
    /** Whether the tab exists only for this login. */
    isExtraTab: boolean;
}

function base64url(bytes: Uint8Array): string {
    return btoa(String.fromCharCode(...bytes)).replace(/\+/g, "-").replace(/\//g, "_").replace(/=/g, "");
}

export function newVerifier(): string {
    return base64url(crypto.getRandomValues(new Uint8Array(32)));
}

export async function challengeOf(verifier: string): Promise<string> {
    return base64url(new Uint8Array(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(verifier))));
}

/** Returns whether the provider has sent the browser to an address with this query. */
export function isResponse(query: URLSearchParams): boolean {
    return ["code", "error", "state"].some((name) => query.has(name));
}

/** Returns whether a response ends the login with this state. Some providers omit the state from a refusal. */
export function belongsTo(query: URLSearchParams, state: string): boolean {
    return query.has("state") ? query.get("state") === state : query.has("error");
}

/** Returns the code of a response, or throws the error that the provider reports (RFC 6749, section 4.1.2). */
export function codeOf(query: URLSearchParams): string {
    const [code, error, description] = ["code", "error", "error_description"].map((name) => query.get(name));
    // Any site can send a response without a state, so its code and its text are not used.
    if (!query.has("state")) throw new Error("The identity provider refused the login, or you cancelled it.");
    if (error) throw new Error(`The identity provider refused the login: ${description ? `${description} (${error})` : error}`);
    if (!code) throw new Error("The identity provider did not return an authorization code. Log in again.");
    return code;
}

/** Returns whether a user logs in at the identity provider. Such a user has no password, and no roles of its own. */
export function isSsoUser(name: string): boolean {
    return name.startsWith("sso/");
}
