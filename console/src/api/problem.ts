import type { Problem as ProblemDetails } from "./schema";

/** Type that the console gives to a change that it could not make during an outage. */
export const WITHOUT_QUORUM = "without-quorum";

/** Error of a request, with the reason that the node returned. */
export class Problem extends Error {
    constructor(
        readonly detail: string,
        /** HTTP status. 0 if no node responded. */
        readonly status: number,
        /** Error code of the Wazuh API. */
        readonly code = 0,
        /** Stable name of the error, such as `/problems/not-applied`. */
        readonly type = "",
        readonly remediation = "",
        /** Causes as keywords, if the node names any. */
        readonly reasons?: string[],
    ) {
        super(detail);
    }

    get isDenied(): boolean {
        return this.status === 403;
    }

    /** Whether the same request may succeed later. */
    get isTemporary(): boolean {
        return this.status === 0 || this.status >= 500;
    }

    /** Whether the change may have been applied although the request failed. */
    get isUnknown(): boolean {
        // Only a node names the type of a problem. A balancer may have passed the request on before it lost the node.
        const isOfBalancer = !this.type && (this.status === 502 || this.status === 504);
        return this.status === 0 || isOfBalancer || this.type === "/problems/outcome-unknown";
    }
}

/** Returns the problem for any thrown value. */
export function problemFrom(error: unknown): Problem {
    return error instanceof Problem ? error : new Problem(reason(error), 0);
}

/** Turns "not found" into `null`. */
export function nullIfMissing(error: unknown): null {
    if (problemFrom(error).status !== 404) throw error;
    return null;
}

/** Returns the text for any thrown value. */
export function reason(error: unknown): string {
    return error instanceof Error ? error.message : String(error);
}

/** Returns the problem that an error response describes. */
export async function problemOf(response: Response): Promise<Problem> {
    const text = await response.text().catch(() => "");
    try {
        const body = JSON.parse(text) as Record<keyof ProblemDetails, unknown>;
        const field = (name: keyof ProblemDetails) => (typeof body[name] === "string" ? (body[name] as string) : "");
        const code = typeof body.error === "number" ? body.error : 0;
        const detail = field("detail") || field("title") || `status ${response.status}`;
        return new Problem(detail, response.status, code, field("type"), field("remediation"), Array.isArray(body.reasons) ? body.reasons : undefined);
    } catch {
        return new Problem(text.slice(0, 500) || `status ${response.status}`, response.status);
    }
}
