/** The frame of all pages: navigation, login, and the page that the address names. */

import { Component, h } from "preact";
import { logOut } from "../api/client";
import { permissions } from "../api/permissions";
import { hasExpired, session } from "../api/session";
import { link, parseRoute, Route } from "../lib/route";
import { LoginForm, LoginPage } from "../pages/login";
import { findPage, pagesIn } from "../pages/table";
import { Banner } from "./banner";
import { Dialog } from "./dialog";
import { focusField } from "./focus";
import { ConfirmationHost } from "./kit/confirmation";
import { Icon } from "./kit/icon";
import { Tabs } from "./kit/tabs";
import { Notices } from "./notices";

/** Time after which the page shows again how long ago something was. */
const TICK = 10_000;

interface State {
    route: Route;
    /** Number of pages that the user opened. */
    visit: number;
    /** Name of the user, also after the login has expired. */
    user: string;
    isExpired: boolean;
}

export class Shell extends Component<{}, State> {
    state: State = { route: parseRoute(location.hash), visit: 0, user: session.value?.user ?? "", isExpired: false };

    componentDidMount(): void {
        window.addEventListener("hashchange", () => this.open());
        session.follow((current) => {
            const isExpired = !current && hasExpired;
            this.setState({ user: isExpired ? this.state.user : current?.user ?? "", isExpired });
        });
        window.setInterval(() => document.hidden || this.forceUpdate(), TICK);
        permissions.follow(() => this.forceUpdate());
        window.addEventListener("keydown", shortcut);
    }

    private open(): void {
        const route = parseRoute(location.hash);
        const isOther = route.path.join("/") !== this.state.route.path.join("/");
        this.setState({ route, visit: this.state.visit + 1 }, () => {
            if (!isOther) return;
            // Screen readers continue at the new page.
            if (!focusField()) document.getElementById("main")?.focus();
            window.scrollTo(0, 0);
            document.querySelector("nav [aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" });
        });
    }

    render(): JSX.Element {
        const { route, visit, user, isExpired } = this.state;
        if (!user) return <div class="shell outside"><Banner /><LoginPage /></div>;
        const current = route.path[0] ?? "";
        const name = findPage(route.path)?.page.title ?? "Not found";
        document.title = `${route.path[1] ?? name} · muster`;
        return (
            <div class="shell">
                <a class="skip" href="#main" onClick={skip}>Skip to the content</a>
                <nav aria-label="Pages">
                    <a class="brand" href={link([])}>muster</a>
                    <ul>
                        {[...pagesIn("fleet"), ...pagesIn("system"), ...pagesIn("settings")].map(({ path, title, icon }) => (
                            <li key={path}><a href={`#/${path}`} aria-current={path === current ? "page" : undefined}><Icon svg={icon} /> {title}</a></li>
                        ))}
                    </ul>
                    <div class="account">
                        <span>{user}</span>
                        <button type="button" class="plain" onClick={logOut}>Log out</button>
                    </div>
                </nav>
                <div class="content">
                    <Banner />
                    <main id="main" tabIndex={-1}>{page(route, visit)}</main>
                </div>
                <Notices />
                <ConfirmationHost />
                {isExpired ? <Dialog title="Your login has ended. Log in to continue."><LoginForm user={user} /></Dialog> : null}
            </div>
        );
    }
}

function page({ path, query }: Route, visit: number): JSX.Element {
    const found = findPage(path);
    if (!found) return <p key="unknown">This page does not exist. <a href={link([])}>Open the overview</a></p>;
    const tabs = pagesIn("settings").map((other) => ({ title: other.title, href: `#/${other.path}`, isCurrent: other === found.page }));
    return (
        <div key={path.join("/")}>
            {found.page.section === "settings" ? <Tabs label="Settings" tabs={tabs} /> : null}
            {found.page.render({ name: found.name, query, visit })}
        </div>
    );
}

function skip(event: Event): void {
    event.preventDefault();
    document.getElementById("main")?.focus();
}

/** `/` moves to the search field. Pages without one continue at the list of agents. */
function shortcut(event: KeyboardEvent): void {
    const target = event.target as HTMLElement;
    const isTyping = /^(input|select|textarea)$/i.test(target.tagName);
    if (event.key !== "/" || isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
    if (document.querySelector("dialog[open]")) return;
    const search = document.getElementById("search");
    event.preventDefault();
    if (search) search.focus();
    else location.hash = link(["agents"]);
}
