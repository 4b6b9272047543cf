import { h } from "preact";
import { link } from "../../lib/route";

/** Browsers store the icon forever, so a new picture needs a new address. `index.html` has the same one. */
const ICON = "/console/icon.svg?2";

export function Logo(): JSX.Element {
    return <a class="brand" href={link([])}><img src={ICON} alt="" /><span>muster</span></a>;
}
