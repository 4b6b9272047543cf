/** Decides when a page reads its data again after a change, so that it stays below the request limit of its user. */

/** Requests of this page in the last minute. */
export class RequestCounter {
    private times: number[] = [];

    add(now: number): void {
        this.times.push(now);
    }

    /** Returns the number of requests in the minute before `now`. */
    inLastMinute(now: number): number {
        this.times = this.times.filter((time) => now - time < 60_000);
        return this.times.length;
    }
}

/**
 * Returns the time without typing after which a search starts, in milliseconds. Each key starts one at once, until the page
 * has sent many requests.
 */
export function typingDelay(requestsInLastMinute: number): number {
    return requestsInLastMinute < 150 ? 0 : requestsInLastMinute < 220 ? 300 : 1_500;
}

/** Returns the time until a failed request is repeated, in milliseconds: 1 s at first, and at most one minute. */
export function retryDelay(formerFailures: number): number {
    return Math.min(60_000, 1_000 * 2 ** formerFailures);
}

/**
 * Returns the time until the next refresh, in milliseconds. A single change is visible at once. Constant changes are
 * collected: nodes accept 300 requests per minute of one user by default.
 */
export function refreshDelay(now: number, lastRefresh: number, requestsInLastMinute: number): number {
    const spacing = requestsInLastMinute < 120 ? 700 : requestsInLastMinute < 180 ? 2_000 : 6_000;
    return Math.max(60, lastRefresh + spacing - now);
}

/** Pause in typing after which a form is checked or previewed, in milliseconds. */
export const TYPING = 300;
