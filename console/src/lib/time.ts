/** Times and numbers as people read them. */

const UNITS: [string, number][] = [
    ["d", 86_400],
    ["h", 3_600],
    ["min", 60],
    ["s", 1],
];

/** Returns a duration with its largest unit, such as `3 min`. */
export function duration(milliseconds: number): string {
    if (milliseconds < 1000) return "less than 1 s";
    const seconds = Math.round(milliseconds / 1000);
    const [unit, size] = UNITS.find(([, size]) => seconds >= size) ?? ["s", 1];
    return `${Math.floor(seconds / size)} ${unit}`;
}

/** Returns how long ago a time was. Times in the future return `in 3 min`. */
export function ago(time: string, now = Date.now()): string {
    const distance = now - Date.parse(time);
    if (Number.isNaN(distance)) return time;
    if (Math.abs(distance) < 1500) return "now";
    return distance < 0 ? `in ${duration(-distance)}` : `${duration(distance)} ago`;
}

const pad = (number: number) => String(number).padStart(2, "0");

/** Returns the offset that the time zone of the browser has at a time, such as `UTC+2` or `UTC-3:30`. */
export function zone(date: Pick<Date, "getTimezoneOffset">): string {
    const behind = date.getTimezoneOffset();
    const [hours, minutes] = [Math.floor(Math.abs(behind) / 60), Math.abs(behind) % 60];
    return behind === 0 ? "UTC" : `UTC${behind < 0 ? "+" : "-"}${hours}${minutes > 0 ? `:${pad(minutes)}` : ""}`;
}

/** Returns a time in the time zone of the browser, to the second and with its offset. */
export function local(time: string): string {
    const date = new Date(time);
    if (Number.isNaN(date.getTime())) return time;
    const day = `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())}`;
    return `${day} ${pad(date.getHours())}:${pad(date.getMinutes())}:${pad(date.getSeconds())} ${zone(date)}`;
}

/** Returns a number with separators, such as `50,000`. */
export function count(number: number): string {
    return String(number).replace(/\B(?=(\d{3})+(?!\d))/g, ",");
}

/** Returns a number with its noun: `1 agent`, `2 agents`. */
export function plural(number: number, noun: string): string {
    return `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
}

/** Returns a size, such as `12.5 GiB`. */
export function bytes(size: number): string {
    const units = ["B", "KiB", "MiB", "GiB", "TiB"];
    let unit = 0;
    let rest = size;
    while (rest >= 1024 && unit < units.length - 1) {
        rest /= 1024;
        unit += 1;
    }
    return `${unit === 0 || rest >= 100 ? Math.round(rest) : rest.toFixed(1)} ${units[unit]}`;
}
