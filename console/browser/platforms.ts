/**
 * Stages a change for three platforms in a group that does not require staging, sees it roll back, and fixes it.
 * Needs connected Linux, Windows and macOS agents.
 */

import { checkLook } from "./look";
import type { Page } from "./page";
import { call, visit } from "./pages";
import { journey, variable } from "./runner";

const PLATFORMS = ["Linux", "Windows", "macOS"];
const VALID = `<agent_config>\n<labels><label key="site">north</label></labels>\n</agent_config>\n`;

/** Time for the canaries of all platforms, which are tested one at a time. */
const ROLLOUT = 150_000;

async function review(page: Page, text: string): Promise<void> {
    await page.type("agent.conf of group mixed", text);
    await page.sees("No syntax errors found.");
    await page.click("button", "Review and save");
}

async function start(page: Page): Promise<void> {
    for (const platform of PLATFORMS) await page.sees(`Canaries for ${platform} agents: 1 agent`);
    await checkLook(page, "canary preview");
    await page.click("button", "Start staged rollout");
    for (const platform of PLATFORMS) await page.sees(`Canaries: ${platform}`);
}

journey(async (page) => {
    await page.logIn(variable("NODES").split(" ")[0], "wazuh", variable("PASSWORD"));
    await page.sees("All agents");
    for (const system of ["Debian", "Windows", "macOS"]) await page.sees(system);
    await call(page, "POST", "/groups", { group_id: "mixed" });
    await call(page, "PUT", "/agents/group?group_id=mixed");
    await visit(page, "#/groups/mixed");
    await page.until("synced members", `document.querySelector(".shares .good") && !document.querySelector(".shares .warn")`, 60_000);
    await review(page, `<!-- simulated agents reject this -->\n${VALID}`);
    await page.sees("Save and apply to all members");
    await page.click("button", "Cancel");
    await page.until("the focus back on the button", `document.activeElement.innerText === "Review and save"`);
    await page.click("button", "Review and save");
    await page.click("field", "Roll out in stages");
    await page.type("Soak time", "5s");
    await start(page);
    await page.sees("Rolled back: a canary failed.", ROLLOUT);
    await page.sees("Not reached");

    await page.click("button", "Fix the change");
    await page.until("the rejected text as a draft", `document.querySelector(".code-area textarea").value.includes("reject")`);
    await review(page, VALID);
    await page.until("staging still on", `document.querySelector(".delivery [type=checkbox]").matches(":checked:enabled")`);
    await start(page);
    await page.sees("soak time 5");
    await page.sees("of soak time left", ROLLOUT);
    await checkLook(page, "canaries");
    for (const platform of PLATFORMS) await page.sees(`Canaries: ${platform} 1 of`, ROLLOUT);
    await page.until("the end", `document.querySelector(".head .badge").innerText === "finished"`, ROLLOUT);
    if (page.errors.length > 0) throw new Error(`errors in the browser:\n${page.errors.join("\n")}`);
});
