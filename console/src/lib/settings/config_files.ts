/** The files of a directory that describe a cluster. */

/**
 * Returns the path of a chosen file below its directory, or `null` if the cluster does not read it. Hidden files, such as
 * those in `.git`, must not leave the machine.
 */
export function configPath(chosen: string): string | null {
    const parts = chosen.split("/").slice(1);
    const isRead = parts.length === 1 ? parts[0].endsWith(".toml") : ["groups", "ruleset"].includes(parts[0]);
    return isRead && !parts.some((part) => part.startsWith(".")) ? parts.join("/") : null;
}
