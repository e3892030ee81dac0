/** Sorts the headers of a request, in one pass, into those that pass unchanged and those that the router acts on. */

/** Headers by which proxies describe a request. They count only if a trusted proxy sends them. */
export type ProxyHeaders = Map<string, string>;

const HOP_BY_HOP = [
  'keep-alive',
  'proxy-connection',
  'proxy-authenticate',
  'proxy-authorization',
  'http2-settings',
];
/** The router answers `Expect` itself. CGI turns `Proxy` into the variable HTTP_PROXY. */
const DROPPED = new Set([...HOP_BY_HOP, 'expect', 'proxy']);
/** Some frameworks take the last two for the request's path, which would bypass the guards of that path. */
const FROM_PROXIES = new Set(['forwarded', 'x-real-ip', 'x-request-id', 'x-original-url', 'x-rewrite-url']);
const COLON = 0x3a;

function isFromProxies(name: string): boolean {
  return FROM_PROXIES.has(name) || name.startsWith('x-forwarded-');
}

/** CGI and its heirs read `X_Real_IP` as `X-Real-IP`, and PHP reads `X.Real.IP` so too. */
function isLookAlike(name: string): boolean {
  if (!name.includes('_') && !name.includes('.')) return false;
  const read = name.replaceAll(/[_.]/g, '-');
  return isFromProxies(read) || read === 'content-length' || read === 'transfer-encoding';
}

function joined(before: string | undefined, separator: string, value: string): string {
  return before === undefined ? value : before + separator + value;
}

function tokensOf(list: string): string[] {
  return list.split(',').map((token) => token.trim().toLowerCase());
}

/** Repeated headers are joined by commas, which makes a repeated `Host` or `Content-Length` malformed. */
export class RequestHeaders {
  /** The headers that pass unchanged, after a first pair that is reserved for `host`. */
  passed: string[] = ['host', ''];
  host: string | undefined;
  cookie: string | undefined;
  authorization: string | undefined;
  contentType: string | undefined;
  contentLength: string | undefined;
  transferEncoding: string | undefined;
  upgrade: string | undefined;
  acceptsTrailers = false;
  /** By lower-case name. Undefined unless the peer is trusted and sent some. */
  fromProxy: ProxyHeaders | undefined;

  constructor(raw: readonly string[], isTrusted: boolean) {
    let connection: string | undefined;
    for (let index = 0; index < raw.length; index += 2) {
      const name = raw[index] as string;
      if (name.charCodeAt(0) === COLON) continue;
      const value = raw[index + 1] as string;
      const lower = name.toLowerCase();
      if (lower === 'connection') connection = joined(connection, ',', value);
      else if (this.#take(lower, value) || DROPPED.has(lower) || isLookAlike(lower)) continue;
      else if (!isFromProxies(lower)) this.passed.push(name, value);
      else if (isTrusted) {
        this.fromProxy ??= new Map();
        this.fromProxy.set(lower, joined(this.fromProxy.get(lower), ', ', value));
      }
    }
    if (connection === undefined || connection === 'keep-alive') this.upgrade = undefined;
    else this.#dropNamed(new Set(tokensOf(connection)));
  }

  /** Whether the header is one that the router writes anew. */
  #take(name: string, value: string): boolean {
    switch (name) {
      case 'host':
        this.host = joined(this.host, ',', value);
        return true;
      case 'cookie':
        // HTTP/2 sends each cookie by itself, and HTTP/1.1 allows one header only.
        this.cookie = joined(this.cookie, '; ', value);
        return true;
      case 'authorization':
        this.authorization = joined(this.authorization, ', ', value);
        return true;
      case 'content-length':
        this.contentLength = joined(this.contentLength, ',', value);
        return true;
      case 'transfer-encoding':
        this.transferEncoding = joined(this.transferEncoding, ',', value.toLowerCase());
        return true;
      case 'upgrade':
        this.upgrade = joined(this.upgrade, ', ', value);
        return true;
      case 'te':
        this.acceptsTrailers ||= tokensOf(value).includes('trailers');
        return true;
      case 'content-type':
        this.contentType = value;
        return false;
      default:
        return false;
    }
  }

  /** Applies `Connection`. The router adds its own headers later, so a client cannot name them here. */
  #dropNamed(names: ReadonlySet<string>): void {
    // After a switch to HTTP/2 the task would get requests that no guard has seen.
    if (!names.has('upgrade') || /h2|http\//i.test(this.upgrade ?? '')) this.upgrade = undefined;
    if (names.has('cookie')) this.cookie = undefined;
    if (names.has('authorization')) this.authorization = undefined;
    this.passed = this.passed.filter(
      (_, index, all) => index < 2 || !names.has((all[index - (index % 2)] as string).toLowerCase()),
    );
  }
}
