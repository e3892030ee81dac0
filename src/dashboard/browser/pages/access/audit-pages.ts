/** Reads the audit log in pages, newest first. The API's own pages may be short or empty while the log goes on. */
import type { AuditPage, AuditQuery } from '../../../../model/audit/api.ts';
import type { AuditRecord } from '../../../../model/audit/record.ts';

type List = (query: AuditQuery) => Promise<AuditPage>;

export interface Shown {
  readonly records: readonly AuditRecord[];
  readonly hasOlder: boolean;
  /** The cursor of the log's end when this was read. */
  readonly end: string;
}

/** The newest `size` records that match, before the cursor `query.after` if there is one. */
export async function readPage(list: List, query: AuditQuery, size: number): Promise<Shown> {
  // One record more tells whether there is an older page.
  const backwards = { ...query, newestFirst: true, limit: size + 1 };
  let page = await list(backwards);
  const [{ end }, records] = [page, [...page.records]];
  while (page.more && records.length <= size) {
    page = await list({ ...backwards, after: page.cursor });
    records.push(...page.records);
  }
  return { records: records.slice(0, size), hasOlder: records.length > size, end };
}

/** Brings the first page up to date. It reads only what is new, because a rare filter scans the whole log. */
export async function refreshPage(list: List, query: AuditQuery, size: number, known: Shown): Promise<Shown> {
  const page = await list({ ...query, after: known.end, limit: size });
  if (page.more) return await readPage(list, query, size);
  const records = [...page.records.toReversed(), ...known.records];
  return {
    records: records.slice(0, size),
    hasOlder: known.hasOlder || records.length > size,
    end: page.cursor,
  };
}
