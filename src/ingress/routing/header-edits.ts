/** The headers that a route sets and removes, compiled when the table changes. */
import type { RouteHeader } from '../../model/routes/headers.ts';
import type { RouteRecord } from '../../model/routes/records.ts';
import { readName } from './request-headers.ts';

export class HeaderEdit {
  readonly #removed: ReadonlySet<string>;
  readonly #added: readonly string[];
  readonly #read: (name: string) => string;

  /** `read` gives the form in which names are compared. */
  constructor(removed: readonly string[], added: readonly RouteHeader[], read: (name: string) => string) {
    this.#removed = new Set(removed.map(read));
    this.#added = added.flatMap(({ name, value }) => (value === '' ? [] : [name.toLowerCase(), value]));
    this.#read = read;
  }

  removes(name: string): boolean {
    return this.#removed.has(this.#read(name));
  }

  /** Returns a new list. The headers before the index `start` stay. */
  apply(list: readonly string[], start = 0): string[] {
    const result = list.slice(0, start);
    for (let index = start; index < list.length; index += 2) {
      const name = list[index] as string;
      if (!this.removes(name)) result.push(name, list[index + 1] as string);
    }
    result.push(...this.#added);
    return result;
  }
}

/** Replaces headers of a request in every spelling. Use it after `host`, the first header. */
export function requestEdit(removed: readonly string[], added: readonly RouteHeader[] = []): HeaderEdit {
  return new HeaderEdit([...removed, ...added.map(({ name }) => name)], added, readName);
}

export type ResponseEdit = Pick<HeaderEdit, 'apply' | 'removes'>;

/** The edits of a route's responses, for one kind of client. */
export interface ResponseEdits {
  readonly ofTask: ResponseEdit;
  /** For the router's own answers, and those of an authentication service. */
  readonly ofAnswer: ResponseEdit;
}

/** They describe the task's content. On an error they would garble it, or have caches keep it. */
const OF_CONTENT =
  /^(?:content-(?:type|encoding|disposition)|location|expires|(?:\w+-)*(?:cache|surrogate)-control)$/i;

function responseEdit(headers: readonly RouteHeader[]): HeaderEdit {
  // Cookies are independent of each other, and replacing them would end the application's sessions.
  const replaced = headers.filter(({ name, value }) => value === '' || name.toLowerCase() !== 'set-cookie');
  return new HeaderEdit(
    replaced.map(({ name }) => name),
    headers,
    (name) => name.toLowerCase(),
  );
}

/** Undefined if the route has no response headers. */
export function responseEditsOf(
  { responseHeaders, redirect }: RouteRecord,
  isHttps: boolean,
): ResponseEdits | undefined {
  if (responseHeaders === undefined) return undefined;
  // It must not be sent without TLS. @see RFC 6797 §7.2
  const headers = responseHeaders.filter(
    ({ name, value }) => isHttps || value === '' || name.toLowerCase() !== 'strict-transport-security',
  );
  const general = headers.filter(({ name }) => !OF_CONTENT.test(name));
  const ofRoute = redirect === undefined ? headers : headers.filter(({ name }) => !/^location$/i.test(name));
  return { ofTask: responseEdit(ofRoute), ofAnswer: responseEdit(general) };
}
