/** The editor of group files: its check, its drafts, and the questions before a change reaches agents. */

import type { Page } from "./page";

const configuration = (disabled: string) => `<agent_config>\n<syscheck>\n<disabled>${disabled}</disabled>\n</syscheck>\n</agent_config>\n`;

function hasText(page: Page, text: string): Promise<boolean> {
    return page.until("the text in the editor", `document.querySelector(".code-area textarea").value === ${JSON.stringify(text)}`);
}

function hasDiffLine(page: Page, kind: "added" | "removed", text: string): Promise<boolean> {
    return page.until(`the ${kind} line ${text}`, `[...document.querySelectorAll(".diff .${kind} code")].some((line) => line.innerText === ${JSON.stringify(text)})`);
}

/** Writes the file as another user does. */
function writeElsewhere(page: Page, group: string, text: string): Promise<void> {
    return page.evaluate(`(async () => {
        const headers = { Authorization: "Bearer " + JSON.parse(sessionStorage.getItem("muster-session")).token, "Content-Type": "application/octet-stream" };
        const response = await fetch("/v1/groups/${group}/files/agent.conf", { method: "PUT", headers, body: ${JSON.stringify(text)} });
        if (!response.ok) throw new Error(await response.text());
    })()`);
}

/** Begins on the page of the group. */
export async function correctConfiguration(page: Page, group: string, members: number): Promise<void> {
    const editor = `agent.conf of group ${group}`;
    await page.type(editor, configuration("maybe"));
    await page.sees("Line 3");
    await page.type(editor, " ");
    await page.sees("The file is empty.");
    await page.type(editor, configuration("a\u202eb"));
    await page.sees("'a\ufffdb' is not valid");

    await page.type(editor, configuration("no"));
    await page.click("link", "Groups");
    await page.sees(`${group} draft`);
    await page.click("link", group);
    await hasText(page, configuration("no"));
    await page.evaluate("window.hasOldEditor = true");
    await page.send("Page.reload");
    await page.until("the reload", "!window.hasOldEditor");
    await hasText(page, configuration("no"));
    await page.sees("No syntax errors found.");
    await page.click("button", "Review and save");
    await page.sees(`This affects ${members} agents`);
    await hasDiffLine(page, "added", "<disabled>no</disabled>");
    await page.click("button", "Save and apply to all members");
    await page.sees(`${editor} saved.`);

    const theirs = `<!-- reviewed -->\n${configuration("no")}`;
    await page.type(editor, configuration("yes"));
    await writeElsewhere(page, group, theirs);
    await page.sees("This file has changed since you started your draft.");
    await hasDiffLine(page, "added", "<!-- reviewed -->");
    await page.click("button", "Merge it into my draft");
    await hasText(page, `<!-- reviewed -->\n${configuration("yes")}`);
    await page.click("button", "Discard");
    await page.click("button", "Discard the draft");
    await hasText(page, theirs);

    // The list of changes has then been read after the last one.
    await page.click("link", "Groups");
    await page.click("link", group);
    await page.click("button", `Undo: ${group}/agent.conf changed`);
    await page.sees(`This affects ${members} agents`);
    await hasDiffLine(page, "removed", "<!-- reviewed -->");
    await page.click("button", "Undo the change");
    await hasText(page, configuration("no"));
}
