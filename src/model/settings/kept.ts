/** An update never removes a setting that its client cannot express. */
import type { Settings, Table } from './setting.ts';

/** The fields of `stored` that such a client does not send. Each section has its own table, and its own call. */
export function keptSettings<T extends object>(
  client: 'docker' | 'older',
  table: NoInfer<Settings<T>> & Table,
  stored: T | undefined,
): Partial<T> {
  const kept = Object.entries(stored ?? {}).filter(([field]) => {
    const setting = (table as Table)[field];
    if (setting === undefined || 'fields' in setting) return false;
    return client === 'docker' ? setting.docker !== true : setting.keptIfAbsent === true;
  });
  return Object.fromEntries(kept) as Partial<T>;
}
