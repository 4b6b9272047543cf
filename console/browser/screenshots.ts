/**
 * Saves pictures of all pages in all sizes and colours, to look at them. Run it in `console/`.
 *
 * Needs the variables URL (address of a node), PASSWORD (of the user wazuh), COMMAND (number of a command) and OUT (a
 * folder). PAGES selects pages, and GROUP a group.
 */

import { mkdirSync } from "node:fs";
import { inAllLooks } from "./look";
import { addresses, visit } from "./pages";
import { journey } from "./runner";

const { URL: url = "https://127.0.0.1:55000", PASSWORD: password = "", OUT: out = "/tmp/console", PAGES: selected, COMMAND: command = "1", GROUP: group = "default" } = process.env;

journey(async (page) => {
    mkdirSync(out, { recursive: true });
    await page.go(url);
    await page.sees("Log in");
    await page.screenshot(`${out}/login.png`);
    await page.logIn(url, "wazuh", password);
    for (const [name, address] of addresses({ agents: "001", groups: group, managers: "node-1", commands: command })) {
        if (selected && !selected.split(",").includes(name)) continue;
        await visit(page, address);
        await inAllLooks(page, (look) => page.screenshot(`${out}/${name}-${look}.png`));
    }
    for (const error of page.errors) console.error(error);
});
