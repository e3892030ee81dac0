/**
 * The routes of one host, by path.
 *
 * Invariant: if a path is not ambiguous, no server reads it as lying outside the route that matched, or inside a
 * guarded route below that one.
 */
import { decodeOnce, fold, hasParentSegment, wordsOf } from './path-readings.ts';

/** A tree of path segments. Nodes that lead to no value are removed. */
class Tree<T> {
  readonly children = new Map<string, Tree<T>>();
  /** More than one only while a route passes between services, or if paths differ in spelling alone. */
  readonly values: T[] = [];

  add([first, ...rest]: readonly string[], value: T): void {
    if (first === undefined) {
      this.values.push(value);
      return;
    }
    const child = this.children.getOrInsertComputed(first, () => new Tree<T>());
    child.add(rest, value);
  }

  remove([first, ...rest]: readonly string[], value: T): void {
    if (first === undefined) {
      if (this.values.includes(value)) this.values.splice(this.values.indexOf(value), 1);
      return;
    }
    const child = this.children.get(first);
    child?.remove(rest, value);
    if (child?.isEmpty === true) this.children.delete(first);
  }

  get isEmpty(): boolean {
    return this.values.length === 0 && this.children.size === 0;
  }
}

export interface SiteRoute {
  readonly record: {
    readonly scheme?: string;
    readonly path: string;
    readonly exact?: boolean;
    readonly guardPrefix?: boolean;
    readonly certificateId?: string;
    readonly usesAcme?: true;
  };
  readonly isGuarded: boolean;
  readonly refusesParents?: boolean;
}

/** A route, and the part of the path after its prefix: empty, or starting with a slash. */
export interface Match<R> {
  readonly route: R;
  readonly rest: string;
}

function segmentsOfRoute(path: string): string[] {
  return path === '/' ? [] : path.slice(1).split('/').map(decodeOnce);
}

/** The route of a node that `path` reaches at `end`, unless it is exact and more than a slash follows. */
function routeAt<R extends SiteRoute>({ values }: Tree<R>, path: string, end: number): R | undefined {
  const route = values[0];
  return route?.record.exact === true && path.length > end + 1 ? undefined : route;
}

function wordsOfRoute(path: string): string[] {
  return wordsOf(fold(path)).filter((word) => word !== '');
}

/** Whether some of `words`, in any order, lead from `node` to a route. */
function leadsToRoute<R>(node: Tree<R>, words: ReadonlySet<string>): boolean {
  for (const word of node.children.size < words.size ? node.children.keys() : words) {
    const child = words.has(word) ? node.children.get(word) : undefined;
    if (child !== undefined && (child.values.length > 0 || leadsToRoute(child, words))) return true;
  }
  return false;
}

export class Site<R extends SiteRoute> {
  /** By decoded segments. */
  readonly #routes = new Tree<R>();
  /** By words. */
  readonly #guarded = new Tree<R>();
  /** The routes with `guardPrefix`, and their words as a path. */
  readonly #prefixes = new Map<R, string>();
  readonly #certified = new Set<R>();
  readonly #passed = new Set<R>();
  #acmeRoutes = 0;

  add(route: R): void {
    if (route.record.scheme === 'tls') return void this.#passed.add(route);
    const { path, certificateId, usesAcme } = route.record;
    this.#routes.add(segmentsOfRoute(path), route);
    if (route.isGuarded) this.#guarded.add(wordsOfRoute(path), route);
    if (route.record.guardPrefix === true) this.#prefixes.set(route, pathOfWords(fold(path)));
    if (certificateId !== undefined) this.#certified.add(route);
    if (usesAcme) this.#acmeRoutes++;
  }

  remove(route: R): void {
    if (this.#passed.delete(route)) return;
    const { path, usesAcme } = route.record;
    this.#routes.remove(segmentsOfRoute(path), route);
    if (route.isGuarded) this.#guarded.remove(wordsOfRoute(path), route);
    this.#prefixes.delete(route);
    this.#certified.delete(route);
    if (usesAcme) this.#acmeRoutes--;
  }

  get isEmpty(): boolean {
    return this.#routes.isEmpty && this.#passed.size === 0;
  }

  /** The `tls` route. While a host changes between services it may have an `https` route too, which then wins. */
  get passthrough(): R | undefined {
    return this.#passed.size === 0 || this.#certified.size > 0
      ? undefined
      : this.#passed.values().next().value;
  }

  get usesAcme(): boolean {
    return this.#acmeRoutes > 0;
  }

  /** The routes of a host differ in it only while their services change it in turn, and then either is valid. */
  get certificateId(): string | undefined {
    return this.#certified.values().next().value?.record.certificateId;
  }

  /** The route with the longest prefix of whole segments. `path` starts with a slash. */
  match(path: string): Match<R> | undefined {
    let node: Tree<R> | undefined = this.#routes;
    let route = routeAt(node, path, 0);
    let matched = 0;
    for (let start = 0; start < path.length && node.children.size > 0;) {
      const slash = path.indexOf('/', start + 1);
      const end = slash < 0 ? path.length : slash;
      node = node.children.get(decodeOnce(path.slice(start + 1, end)));
      if (node === undefined) break;
      const found = routeAt(node, path, end);
      if (found !== undefined) {
        route = found;
        matched = end;
      }
      start = end;
    }
    return route === undefined ? undefined : { route, rest: path.slice(matched) };
  }

  /** Whether a server could read the path as one that the matched route must not serve. */
  isAmbiguous({ route, rest }: Match<R>): boolean {
    // The only route is `/`, so every reading belongs to it.
    if (this.#routes.children.size === 0 && route.refusesParents !== true) return false;
    const folded = fold(rest);
    if (hasParentSegment(folded)) return true;
    if (this.#prefixes.size > 0 && mayBeginWith(this.#prefixes.values(), route.record.path, folded))
      return true;
    if (this.#guarded.children.size === 0) return false;
    let node: Tree<R> | undefined = this.#guarded;
    for (const word of wordsOfRoute(route.record.path)) node = node?.children.get(word);
    return node !== undefined && node.children.size > 0 && mayEnter(node, rest, folded);
  }
}

/** Whether some reading of `rest` leads from `start` to a route below it. */
function mayEnter<R extends SiteRoute>(start: Tree<R>, rest: string, folded: string): boolean {
  let node = start;
  const segments = rest.split('/').slice(1);
  for (const [index, segment] of segments.entries()) {
    const words = wordsOf(fold(segment));
    // From a segment that may vanish or split, servers differ in which of the later words they keep.
    if (words[0] === '') return leadsToRoute(node, new Set(wordsOf(folded)));
    const child = node.children.get(words[0] as string);
    if (child === undefined) return false;
    // No reading ends at an exact route if a plain segment follows its plain name.
    const goesOn = /^[\w-]+$/.test(segment) && /^\w/.test(segments[index + 1] ?? '');
    if (child.values.some(({ record }) => record.exact !== true || !goesOn)) return true;
    if (words.length > 1) return leadsToRoute(child, new Set(wordsOf(folded)));
    node = child;
  }
  return false;
}

function pathOfWords(folded: string): string {
  return wordsOf(folded).reduce((path, word) => (word === '' ? path : `${path}/${word}`), '');
}

/** Whether some reading of `folded`, the rest after the route `own`, begins with one of the prefixes below that route. */
function mayBeginWith(prefixes: IteratorObject<string>, own: string, folded: string): boolean {
  const [base, rest] = [pathOfWords(fold(own)), pathOfWords(folded)];
  // After a separator other than the slash, a server may drop any word.
  const mayDrop = /[\\;?#\0]/.test(folded);
  return prefixes.some(
    (prefix) =>
      prefix.startsWith(`${base}/`) &&
      (mayDrop ? rest.includes(prefix.slice(prefix.lastIndexOf('/'))) : (base + rest).startsWith(prefix)),
  );
}
