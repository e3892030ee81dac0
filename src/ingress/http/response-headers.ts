/** The headers of a task's response that go on to the client. @see RFC 9110 §7.6.1 */

/** Names and values in turn. */
export type HeaderList = string[];
/** By lower-case name, as Node and undici parse them. */
export type HeaderTable = Readonly<Record<string, string | string[] | number | undefined>>;

const NOT_FORWARDED = new Set([
  'connection',
  'keep-alive',
  'proxy-connection',
  'proxy-authenticate',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
  'http2-settings',
  ':status',
  // The router writes these itself.
  'x-request-id',
  'content-length',
]);

/** The end-to-end headers or trailers, without `Content-Length`. A repeated header stays repeated. */
export function endToEnd(headers: HeaderTable): HeaderList {
  const { connection } = headers;
  const named =
    connection === undefined || connection === 'keep-alive'
      ? null
      : new Set(
          String(connection)
            .split(',')
            .map((name) => name.trim().toLowerCase()),
        );
  const list: HeaderList = [];
  for (const name in headers) {
    if (NOT_FORWARDED.has(name) || named?.has(name) === true) continue;
    const value = headers[name];
    if (typeof value === 'string') list.push(name, trimmed(value));
    else if (Array.isArray(value)) for (const one of value) list.push(name, trimmed(one));
  }
  return list;
}

/** undici keeps final blanks, which HTTP/2 forbids. `trimEnd` would also cut the byte A0 from a character of UTF-8. */
function trimmed(value: string): string {
  let end = value.length;
  while (value[end - 1] === ' ' || value[end - 1] === '\t') end--;
  return end === value.length ? value : value.slice(0, end);
}

/** The list as a table, for the functions of Node that take no list. */
export function tableOf(list: readonly string[]): Record<string, string[]> {
  const table = Object.create(null) as Record<string, string[]>;
  for (let i = 0; i < list.length; i += 2) (table[list[i] as string] ??= []).push(list[i + 1] as string);
  return table;
}
