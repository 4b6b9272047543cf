import { h, options, render } from "preact";
import { renewSession } from "./api/client";
import { followHealth } from "./api/health";
import { returnHome } from "./api/nodes";
import { followPermissions } from "./api/permissions";
import { finishSso } from "./api/sso";
import { replaceControls } from "./lib/direction";
import { Shell } from "./ui/shell";

options.vnode = replaceControls; // Preact calls it for every element

const root = document.getElementById("console");
if (root) {
    finishSso();
    renewSession();
    followPermissions();
    followHealth();
    returnHome();
    render(<Shell />, root);
}
