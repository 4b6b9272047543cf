/** Checks a page with axe-core against the levels A and AA of WCAG 2.1. */

import { execFileSync } from "node:child_process";
import type { Page } from "./page";

/** `look.ts` checks the contrast, also that of placeholders and of both schemes of colours. */
const OPTIONS = { runOnly: ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa"], rules: { "color-contrast": { enabled: false } }, resultTypes: ["violations"] };

let script: string | undefined;

export async function accessibilityFaults(page: Page): Promise<string[]> {
    script ??= execFileSync("../tools/axe", { encoding: "utf8" });
    if (!(await page.evaluate<boolean>(`"axe" in window`))) await page.evaluate(`${script}; null`);
    return page.evaluate<string[]>(`axe.run(${JSON.stringify(OPTIONS)}).then(({ violations }) =>
        violations.flatMap(({ id, help, nodes }) => nodes.slice(0, 3).map(({ html }) => id + ": " + help + ": " + html.slice(0, 150))))`);
}
