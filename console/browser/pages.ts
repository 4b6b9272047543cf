/** The addresses of all pages. */

import { readFileSync } from "node:fs";
import type { Page } from "./page";

/**
 * Returns the address of each page in the table of pages, by a name for it. The table imports all pages, and with them a
 * browser. Therefore its text is read. `examples` has the value of `*` by the first part of the path.
 */
export function addresses(examples: Record<string, string>): Map<string, string> {
    const paths = [...readFileSync("src/pages/table.tsx", "utf8").matchAll(/\{\s+path: "([^"]*)"/g)].map(([, path]) => path);
    return new Map(paths.map((path) => {
        const example = examples[path.split("/")[0]];
        if (path.includes("*") && !example) throw new Error(`the page ${path} needs an example`);
        return [path.replace("*", "one").replace(/\//g, "-") || "overview", `#/${path.replace("*", example)}`];
    }));
}

export async function visit(page: Page, address: string): Promise<void> {
    await page.evaluate(`location.hash = ${JSON.stringify(address)}`);
}

/** Sends a request with the login of the page, as another client would. */
export function call<T>(page: Page, method: string, path: string, json?: unknown): Promise<T> {
    return page.evaluate<T>(`(async () => {
        const { token } = JSON.parse(sessionStorage.getItem("muster-session"));
        const headers = { Authorization: "Bearer " + token, "Content-Type": "application/json" };
        const response = await fetch(${JSON.stringify(path)}, { method: "${method}", headers, body: ${JSON.stringify(JSON.stringify(json))} });
        if (!response.ok) throw new Error(await response.text());
        return response.json();
    })()`);
}
