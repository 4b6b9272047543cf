/**
 * Saves pictures of all pages in all sizes and colours, to look at them.
 *
 * Needs the variables URL (address of a node), PASSWORD (of the user wazuh), COMMAND (number of a command) and OUT (a
 * folder). PAGES selects pages.
 */

import { mkdirSync } from "node:fs";
import { Chromium } from "./chromium";
import { Page } from "./page";

const { URL: url = "https://127.0.0.1:55000", PASSWORD: password = "", OUT: out = "/tmp/console", PAGES: selected, COMMAND: command = "1" } = process.env;

const PAGES: Record<string, string> = {
    overview: "#/",
    agents: "#/agents",
    agent: "#/agents/001",
    groups: "#/groups",
    group: "#/groups/default",
    commands: "#/commands",
    command: `#/commands/${command}`,
    cluster: "#/cluster",
    audit: "#/audit",
    users: "#/users",
};

async function run(): Promise<void> {
    mkdirSync(out, { recursive: true });
    const chromium = new Chromium();
    try {
        const page = await Page.open(chromium);
        await page.size(1280, 800);
        await page.go(url);
        await page.sees("Log in");
        await page.screenshot(`${out}/login.png`);
        await page.logIn(url, "wazuh", password);
        for (const [name, hash] of Object.entries(PAGES)) {
            if (selected && !selected.split(",").includes(name)) continue;
            await page.evaluate(`location.hash = ${JSON.stringify(hash)}`);
            for (const [size, width, height] of [["wide", 1280, 800], ["phone", 390, 800]] as const) {
                for (const scheme of ["light", "dark"] as const) {
                    await page.size(width, height, scheme);
                    await page.until("the data", `!document.body.innerText.includes("Loading…") && !document.querySelector(".waiting")`).catch(() => undefined);
                    await new Promise((resolve) => setTimeout(resolve, 300));
                    await page.screenshot(`${out}/${name}-${size}-${scheme}.png`);
                }
            }
        }
        for (const error of page.errors) console.error(error);
    } finally {
        await chromium.close();
    }
}

run().then(
    () => process.exit(0),
    (error) => {
        console.error(error);
        process.exit(1);
    },
);
