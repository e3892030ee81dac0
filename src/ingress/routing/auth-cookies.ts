/**
 * Gives the client the cookies that an authentication service set when it admitted the request (ADR 156).
 *
 * Invariant: no shared cache may store a response that has them, whatever the task or the route says.
 */
import type { ResponseEdit, ResponseEdits } from './header-edits.ts';

/** A CDN or nginx obeys these rather than `Cache-Control`. */
const FOR_SHARED_CACHES = /^(?:(?:\w+-)+cache-control|(?:surrogate|edge)-control|x-accel-expires)$/i;
const DIRECTIVE = /(?:[^,"]|"[^"]*")+/g;
/** `private="name"` lets a cache store the rest of the response. */
const ABOUT_SHARING = /^(?:public|private|s-maxage)\b/i;

function madePrivate(list: readonly string[]): string[] {
  const kept: string[] = [];
  const directives: string[] = [];
  for (let index = 0; index < list.length; index += 2) {
    const [name = '', value = ''] = list.slice(index, index + 2);
    if (name.toLowerCase() === 'cache-control') directives.push(...(value.match(DIRECTIVE) ?? []));
    else if (!FOR_SHARED_CACHES.test(name)) kept.push(name, value);
  }
  const others = directives.map((one) => one.trim()).filter((one) => !ABOUT_SHARING.test(one));
  return [...kept, 'cache-control', ['private', ...others].join(', ')];
}

/** Errors get the cookies too, because the service may have ended the session that they replace. */
export function withAuthCookies(
  edits: ResponseEdits | undefined,
  cookies: readonly string[],
): ResponseEdits | undefined {
  if (cookies.length === 0 || edits?.ofTask.removes('set-cookie') === true) return edits;
  // They come first, so that the task's cookie of the same name wins, as at a sign-out.
  const added = cookies.flatMap((cookie) => ['set-cookie', cookie]);
  const extended = (edit: ResponseEdit | undefined): ResponseEdit => ({
    apply: (list) => [...added, ...madePrivate(edit?.apply(list) ?? list)],
    removes: (name) => edit?.removes(name) === true,
  });
  return { ofTask: extended(edits?.ofTask), ofAnswer: extended(edits?.ofAnswer) };
}
