/**
 * Changes the configuration of a group safely: a rule, required staging, a window and its override, a rollback, a restore,
 * and the files of an export. Needs the variable MEMBERS: connected agents whose names begin with `web`.
 */

import { checkLook } from "./look";
import type { Page } from "./page";
import { call, visit } from "./pages";
import { journey, variable } from "./runner";
import { hasRow } from "./settings";

const EDITOR = "agent.conf of group web";

/** The check of a node accepts it. Simulated agents do not. */
const REJECTED = "<!-- simulated agents reject this -->\n";

const labelled = (site: string) => `<agent_config>\n<labels><label key="site">${site}</label></labels>\n</agent_config>\n`;

function hasState(page: Page, state: string): Promise<boolean> {
    return page.until(`the state ${state}`, `document.querySelector(".head .badge")?.innerText === "${state}"`, 60_000);
}

async function setRule(page: Page, members: number): Promise<void> {
    await visit(page, "#/groups/web/rule");
    await page.type("Rule", "name~web and name~db");
    await page.sees("; for AND or , for OR");
    await page.type("Rule", "name=nothing-*");
    await page.sees("The rule selects no agent");
    await page.type("Rule", "name=web*");
    await page.sees(`Joining: ${members} agents.`);
    await page.sees("adds no agent");
    await checkLook(page, "preview of a rule");
    await page.click("button", "Review and save");
    await page.click("button", "Set the rule");
    await page.sees(`${members} automatic members`);
}

async function requireStagingAndWindow(page: Page): Promise<void> {
    await page.click("link", "Rollouts");
    await page.click("button", "Require staging");
    await page.type("Soak time", "1 s");
    await page.click("button", "Save the plan");
    await page.sees("requires staging");
    await page.click("button", "Set windows");
    await page.type("Windows", `${new Date(Date.now() + 2 * 86_400_000).toUTCString().slice(0, 3)} 01:00-02:00`);
    await page.type("Time zone", "EST");
    await page.click("button", "Save the windows");
    await page.sees("did you mean America/New_York?");
    await page.click("button", "Done");
    await page.sees("closed");
}

/** Ends on the page of the rollout, after an override of the window. */
async function stage(page: Page, version: number, site: string, members: number, comment = ""): Promise<void> {
    await visit(page, "#/groups/web");
    await page.type(EDITOR, comment + labelled(site));
    await page.sees("No syntax errors found.");
    await page.click("button", "Review and save");
    await page.type("Reason for the change", `Move to ${site}`);
    await page.sees(`Receiving updated files: ${members} agents, `);
    await checkLook(page, "question before a staged change");
    await page.click("button", "Start staged rollout");
    await page.sees(`${members} agents will wait for the maintenance window of web until `);
    await hasState(page, "waiting for window");
    await page.click("link", "Groups");
    await hasRow(page, "name=web*", "01:00-02:00", "EST, opens in", "required", `${version - 1}\nrolling out ${version}`);
    await checkLook(page, "groups");
    await page.click("link", `rolling out ${version}`);
    await page.click("button", "Override windows");
    await page.click("button", "Override the windows");
}

async function compareFiles(page: Page, members: number): Promise<void> {
    await visit(page, "#/settings/as-code");
    await page.sees("Choose directory");
    const files = { "muster-config.toml": 'format = 1\nparts = ["groups"]\n', "groups.toml": '[db]\nrule = "name=web*"\n', "groups/db/agent.conf": labelled("db") };
    // A test cannot operate the dialog of the system.
    await page.evaluate(`{
        const [input, chosen] = [document.getElementById("directory"), new DataTransfer()];
        for (const [path, text] of Object.entries(${JSON.stringify(files)})) {
            chosen.items.add(Object.defineProperty(new File([text], "file"), "webkitRelativePath", { value: "fleet/" + path }));
        }
        input.files = chosen.files;
        input.dispatchEvent(new Event("change"));
    }`);
    await page.sees("group file db/agent.conf");
    await page.sees(`Joining db: ${members} agents, `);
    await checkLook(page, "plan");
    await page.click("button", "Apply");
    await page.click("button", "Apply the plan");
    await page.sees("No changes: the cluster already matches the files.");
}

journey(async (page) => {
    const [[home], members] = [variable("NODES").split(" "), Number(variable("MEMBERS"))];
    await page.logIn(home, "wazuh", variable("PASSWORD"));
    await call(page, "POST", "/groups", { group_id: "web" });
    await setRule(page, members);
    await requireStagingAndWindow(page);

    await stage(page, 2, "north", members);
    await hasState(page, "finished");
    await visit(page, "#/agents/001/configuration");
    await page.until("the part of the group", `document.querySelector('textarea[aria-label="${EDITOR}"]').value.includes("north")`);

    await stage(page, 3, "south", members, REJECTED);
    await page.sees("Rolled back: a canary failed.");
    await page.sees("the agent rejected the files");
    await page.sees("Received the new files: 1 agent");
    await page.sees("Rollback confirmed: 1 agent");
    await checkLook(page, "rollback");

    await page.click("button", "Fix the change");
    await page.until("the rejected text as a draft", `document.querySelector(".code-area textarea").value.includes("south")`);
    await page.sees("the agent rejected the files");
    await checkLook(page, "correction");

    await page.click("link", "Rollouts");
    await hasRow(page, "Version 3", "rolled back", "Move to south");
    await checkLook(page, "rollouts of a group");

    await page.click("link", "History");
    await page.sees("Move to south");
    await checkLook(page, "history");
    await page.click("button", "Restore version 1");
    await page.until("the diff", `document.querySelector("dialog .diff .removed")`);
    await page.click("field", "Do not wait for maintenance windows");
    await page.click("button", "Start staged rollout");
    await hasState(page, "finished");

    await compareFiles(page, members);
    const errors = page.errors.filter((error) => !/status of 400.*\/rule\/preview/.test(error));
    if (errors.length > 0) throw new Error(`errors in the browser:\n${errors.join("\n")}`);
});
