/** The names of volumes that hold replaced data, or that of a former owner. Only a person deletes them. */

/** Such as `db.kept-20261229-043000`. `time` is in ISO 8601. */
export function keptName(name: string, time: string): string {
  return `${name}.kept-${time.slice(0, 19).replace(/[-:]/g, '').replace('T', '-')}`;
}

/** The volume whose data a kept one has; null for any other name. */
export function keptFrom(name: string): string | null {
  return /^(.+)\.kept-\d{8}-\d{6}$/.exec(name)?.[1] ?? null;
}
