/** The frame of all pages: navigation, login, and the page that the address names. */

import lock from "bootstrap-icons/lock.svg";
import signpost from "bootstrap-icons/signpost-split.svg";
import { Component, h } from "preact";
import { permissions } from "../api/permissions";
import { hasExpired, session } from "../api/session";
import { link, parseRoute, type Route } from "../lib/route";
import { LoginForm, LoginPage } from "../pages/login";
import { findPage, isAllowed, type Page, pagesIn } from "../pages/table";
import { Dialog } from "./dialog";
import { focusField } from "./focus";
import { Banner } from "./frame/banner";
import { Navigation } from "./frame/navigation";
import { Palette } from "./frame/palette";
import { followPosition, leave, scrollTo } from "./frame/position";
import { ConfirmationHost } from "./kit/confirmation";
import { EmptyState } from "./kit/empty_state";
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
    /** Address at which the palette was opened. `null` while it is closed. */
    paletteAt: string | null;
}

export class Shell extends Component<{}, State> {
    state: State = { route: parseRoute(location.hash), visit: 0, user: session.value?.user ?? "", isExpired: false, paletteAt: null };

    componentDidMount(): void {
        window.addEventListener("hashchange", () => this.open());
        session.follow((current) => {
            const isExpired = !current && hasExpired;
            this.setState({ user: isExpired ? this.state.user : current?.user ?? "", isExpired });
        });
        window.setInterval(() => document.hidden || this.forceUpdate(), TICK);
        permissions.follow(() => this.forceUpdate());
        window.addEventListener("keydown", shortcut);
        window.addEventListener("keydown", (event) => this.togglePalette(event));
        followPosition();
    }

    private togglePalette(event: KeyboardEvent): void {
        if (!(event.ctrlKey || event.metaKey) || event.altKey || event.shiftKey || event.key.toLowerCase() !== "k" || !session.value) return;
        event.preventDefault();
        if (!document.querySelector("dialog[open]:not(.palette)")) this.setState({ paletteAt: this.state.paletteAt === null ? location.hash : null });
    }

    private open(): void {
        const route = parseRoute(location.hash);
        const isOther = route.path.join("/") !== this.state.route.path.join("/");
        const position = leave();
        // A key can overtake the event of the new address. A palette that it opened stays.
        const paletteAt = this.state.paletteAt === location.hash ? location.hash : null;
        this.setState({ route, visit: this.state.visit + 1, paletteAt }, () => {
            if (!isOther) return;
            // Screen readers continue at the new page.
            if (!focusField()) document.getElementById("main")?.focus();
            scrollTo(position ?? 0);
        });
    }

    render(): JSX.Element {
        const { route, visit, user, isExpired, paletteAt } = this.state;
        if (!user) return <div class="shell outside"><Banner /><LoginPage /></div>;
        const found = findPage(route.path);
        document.title = `${found?.name || found?.page.title || "Not found"} · muster`;
        const current = found?.page.section === "settings" ? "settings" : found?.page.under ?? route.path[0] ?? "";
        return (
            <div class="shell">
                <a class="skip" href="#main" onClick={skip}>Skip to content</a>
                <Navigation user={user} current={current} openPalette={() => this.setState({ paletteAt: location.hash })} />
                <div class="content">
                    {isExpired ? <div /> : <Banner />}
                    <main id="main" tabIndex={-1}>
                        {/* A login in another tab can change the user. Drafts and dialogs must not pass to the new one. */}
                        <div key={`${user} ${route.path.join("/")}`}>{found ? content(found.page, { name: found.name, query: route.query, visit }) : missing()}</div>
                    </main>
                </div>
                <Notices />
                <div>{paletteAt === null ? null : <Palette close={() => this.setState({ paletteAt: null })} />}</div>
                <div><ConfirmationHost key={user} /></div>
                {isExpired ? <Dialog title="You have been logged out. Log in to continue."><Banner /><LoginForm user={user} /></Dialog> : null}
            </div>
        );
    }
}

function content(page: Page, address: Parameters<Page["render"]>[0]): JSX.Element | JSX.Element[] {
    if (!isAllowed(page)) {
        const text = `It requires the ${[page.permission].flat().join(" or ")} permission. An administrator can add it to one of your roles.`;
        return <EmptyState icon={lock} title={`You do not have access to the ${page.title} page`} text={text} />;
    }
    if (page.section !== "settings") return page.render(address);
    const tabs = pagesIn("settings").map((other) => ({ title: other.title, href: `#/${other.path}`, isCurrent: other === page }));
    return [<Tabs key="tabs" label="Settings" tabs={tabs} />, page.render(address)];
}

function missing(): JSX.Element {
    return (
        <EmptyState icon={signpost} title="Page not found" text="Check the address, or press Ctrl-K to search.">
            <a class="button primary" href={link([])}>Open the overview</a>
        </EmptyState>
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
