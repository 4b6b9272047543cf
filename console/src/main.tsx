import { h, options, render } from "preact";
import { renewSession } from "./api/client";
import { returnHome } from "./api/nodes";
import { followPermissions } from "./api/permissions";
import { replaceControls } from "./lib/direction";
import { Shell } from "./ui/shell";

options.vnode = replaceControls; // Preact calls it for every element

const root = document.getElementById("console");
if (root) {
    renewSession();
    followPermissions();
    returnHome();
    render(<Shell />, root);
}
