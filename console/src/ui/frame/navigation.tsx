/** The bar beside each page. On phones, it is above the page, and its list opens with a button. */

import exit from "bootstrap-icons/box-arrow-right.svg";
import gear from "bootstrap-icons/gear.svg";
import list from "bootstrap-icons/list.svg";
import person from "bootstrap-icons/person-circle.svg";
import question from "bootstrap-icons/question-circle.svg";
import search from "bootstrap-icons/search.svg";
import { h } from "preact";
import { logOut } from "../../api/client";
import { health } from "../../api/nodes";
import { summary } from "../../lib/health";
import { link } from "../../lib/route";
import { type Page, pagesIn } from "../../pages/table";
import { Icon } from "../kit/icon";
import { Following } from "./following";
import { Logo } from "./logo";

interface Props {
    user: string;
    /** First part of the current address. */
    current: string;
    openPalette: () => void;
}

export class Navigation extends Following<Props, { isOpen: boolean }> {
    state = { isOpen: false };
    protected readonly sources = [health];
    private readonly close = () => this.setState({ isOpen: false });

    private entry({ path, title, icon }: Pick<Page, "path" | "title" | "icon">): JSX.Element {
        const mark = path === this.props.current ? "page" : undefined;
        return <li key={path}><a href={`#/${path}`} aria-current={mark} onClick={this.close}><Icon svg={icon} />{title}</a></li>;
    }

    render(): JSX.Element {
        const { user, openPalette } = this.props;
        const { isOpen } = this.state;
        const { tone, nodes, consequence } = summary(health.value);
        const settings = { path: "settings", title: "Settings", icon: gear };
        const help = { path: "help", title: "Help", icon: question };
        return (
            <div class={isOpen ? "sidebar open" : "sidebar"}>
                <Logo />
                <a class={`health ${tone}`} href={link(["cluster"])} onClick={this.close}>
                    <span><b>{nodes},</b> {consequence}</span>
                </a>
                <button type="button" class="find" aria-label="Search or run" aria-keyshortcuts="Control+K" onClick={openPalette}>
                    <Icon svg={search} /><span>Search or run</span><kbd>Ctrl K</kbd>
                </button>
                <button type="button" class="toggle" aria-label="Menu" aria-expanded={String(isOpen)} aria-controls="pages" onClick={() => this.setState({ isOpen: !isOpen })}>
                    <Icon svg={list} />
                </button>
                <nav id="pages" aria-label="Pages">
                    <ul aria-label="Fleet">{pagesIn("fleet").map((page) => this.entry(page))}</ul>
                    <ul aria-label="System">{[...pagesIn("system"), settings, help].map((page) => this.entry(page))}</ul>
                    <div class="account">
                        <a href={link(["settings", "account"])} title={user} onClick={this.close}><Icon svg={person} /><span>{user}</span></a>
                        <button type="button" class="plain" aria-label="Log out" title="Log out" onClick={logOut}><Icon svg={exit} /></button>
                    </div>
                </nav>
            </div>
        );
    }
}
