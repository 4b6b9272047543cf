/** Watches a staged change that stops the daemons of its canary. Needs the variable COMMAND: the id of its rollout. */

import { checkLook } from "./look";
import { visit } from "./pages";
import { journey, variable } from "./runner";

/** The agent gets the files, its soak time ends, and the node asks its daemons. */
const DETECTION = 90_000;

journey(async (page) => {
    const [[home], command] = [variable("NODES").split(" "), variable("COMMAND")];
    await page.logIn(home, "wazuh", variable("PASSWORD"));
    await visit(page, `#/commands/${command}`);
    await page.sees("This change is failing on 1 agent.", DETECTION);
    await page.sees("no response from wazuh-logcollector");
    await page.sees("The verdict is due at ");
    await page.until("a rollout that is still running", `document.querySelector(".head .badge").innerText === "running"`);
    await checkLook(page, "failing canary");

    await visit(page, "#/");
    await page.sees(`stopped responding during the rollout to group default (command ${command})`, DETECTION);
    await checkLook(page, "problem of a failing canary");
    await page.click("link", "Open the rollout");
    await page.click("button", "Cancel");
    await page.click("button", "Cancel and roll back");
    await page.sees("Rolled back: wazuh cancelled the change.");
    await page.until("the end of the warning", `!document.body.innerText.includes("This change is failing")`);
    if (page.errors.length > 0) throw new Error(`errors in the browser:\n${page.errors.join("\n")}`);
});
