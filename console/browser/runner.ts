/** Runs a script for `tests/tests/system/api/console/journey.rs`. */

import { Chromium } from "./chromium";
import { Page } from "./page";

export function variable(name: string): string {
    const value = process.env[name];
    if (!value) throw new Error(`the variable ${name} is missing`);
    return value;
}

/** Asks the test for something that a browser cannot do, such as `kill 1`. Returns when it is done. */
export function request(text: string): Promise<void> {
    const done = new Promise<void>((resolve) => process.stdin.once("data", resolve));
    console.log(`request: ${text}`);
    return done;
}

/** Runs the steps in a new browser, and ends the process with their result. */
export function journey(steps: (page: Page, chromium: Chromium) => Promise<void>): void {
    const run = async () => {
        const chromium = new Chromium();
        try {
            const page = await Page.open(chromium);
            await page.size(1280, 800);
            await steps(page, chromium);
        } finally {
            await chromium.close();
        }
    };
    run().then(
        () => process.exit(0),
        (error) => {
            console.error(error);
            process.exit(1);
        },
    );
}
