/** The first five minutes: adds an agent to an empty cluster, and retries a restart that failed because it was offline. */

import { checkLook } from "./look";
import type { Page } from "./page";
import { call, visit } from "./pages";
import { journey, request, variable } from "./runner";

const NAME = "first-web";

async function seeState(page: Page, state: string): Promise<void> {
    await page.until(`the state ${state}`, `document.querySelector(".head .badge")?.innerText === ${JSON.stringify(state)}`);
}

/** Only a node of the Compose file sets the mark, so the test sets it in the page. */
async function readNextSteps(page: Page): Promise<void> {
    await page.evaluate(`document.querySelector('meta[name="muster-quick-start"]').content = "true"`);
    await visit(page, "#/groups");
    await page.until("another page", `document.title.startsWith("Groups")`);
    await visit(page, "#/");
    await page.sees("These nodes have no Wazuh manager");
    await checkLook(page, "next steps");
}

/** The test starts a simulated agent with nothing but the values in the command. */
async function addAgent(page: Page): Promise<void> {
    await call(page, "POST", "/groups", { group_id: "web" });
    await page.click("link", "Add agent");
    await page.sees("New agents appear here");
    await page.click("field", "web");
    await page.type("Name", NAME);
    const command = await page.until<string>("the command", `(() => {
        const text = document.querySelector(".copy-block pre")?.innerText;
        return text?.includes("agent_name '${NAME}'; identify G groups 'web'") && text;
    })()`);
    await checkLook(page, "add agent");
    const addresses = (pattern: RegExp) => [...command.matchAll(pattern)].map(([, host, port]) => `${host}:${port}`);
    const servers = addresses(/'([^' ]+)' (\d+) tcp/g);
    const enrollment = addresses(/enroll -m '([^']+)' -p (\d+) -v /g);
    await request(`add ${JSON.stringify({ name: NAME, groups: "web", servers, enrollment })}`);
    await page.until("the active agent", `/${NAME}\\s+active\\s.*\\sweb/.test(document.querySelector("tbody")?.innerText)`);
}

async function retryRestart(page: Page): Promise<void> {
    await request("stop");
    await page.sees("Connected, but has since disconnected.");
    await visit(page, "#/agents?status=disconnected");
    await page.sees("the agent shut down");
    await checkLook(page, "offline agents");
    const deadline = new Date(Date.now() + 3_000).toISOString();
    const body = { kind: "restart", selector: { all: true }, offline: "wait", deadline };
    const { command } = await call<{ command: number }>(page, "POST", "/v1/commands", body);
    await visit(page, `#/commands/${command}`);
    await seeState(page, "failed");
    await page.sees("not sent before the deadline");
    await checkLook(page, "failed command");

    await request("start");
    await page.click("button", "Retry failed");
    await page.click("button", "Retry 1 agent");
    await seeState(page, "finished");
    await page.sees("1 of 1 agent");
    await page.evaluate(`(() => {
        const canvas = document.querySelector(".waves canvas");
        const { x, y } = canvas.getBoundingClientRect();
        canvas.dispatchEvent(new MouseEvent("click", { clientX: x + 5, clientY: y + 5 }));
    })()`);
    await page.until("the proof", `/${NAME}.*Evidence\\s+the agent/s.test(document.querySelector("dialog[open]")?.innerText)`);
}

journey(async (page) => {
    await page.logIn(variable("NODES").split(" ")[0], "wazuh", variable("PASSWORD"));
    await readNextSteps(page);
    await addAgent(page);
    await retryRestart(page);
    if (page.errors.length > 0) throw new Error(page.errors.join("\n"));
});
