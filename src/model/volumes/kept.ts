/** The names of volumes that hold replaced data, or that of a former owner. Only a person deletes them. */

export const KEPT_DATA_NOTE =
  'swarmd keeps the old data, if any, in a volume with ".kept-" in its name; while you need that copy, do not run "docker volume prune --all" on its node';

/** Such as `db.kept-20261229-043000`. `time` is in ISO 8601. */
export function keptName(name: string, time: string): string {
  return `${name}.kept-${time.slice(0, 19).replace(/[-:]/g, '').replace('T', '-')}`;
}

/** The volume whose data a kept one has; null for any other name. */
export function keptFrom(name: string): string | null {
  return /^(.+)\.kept-\d{8}-\d{6}$/.exec(name)?.[1] ?? null;
}

/** The name, and each that its data had before: a kept volume can be mounted, and replaced in turn. */
export function keptLineage(name: string): string[] {
  const origin = keptFrom(name);
  return origin === null ? [name] : [name, ...keptLineage(origin)];
}

/** Like {@link keptFrom}, for a name that is cut off anywhere in its suffix. */
export function mayBeKeptFrom(start: string): string | null {
  const suffix = keptName('', '2000-01-01T00:00:00');
  return keptFrom(start + suffix.slice(start.length - start.lastIndexOf('.')));
}
