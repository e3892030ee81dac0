/** The cookie that keeps a client with one task. It lasts for the browser's session, and covers all paths of its host. */

/** The value of the cookie `name` in a `Cookie` header; '' without one. */
export function affinityToken(cookies: string | undefined, name: string): string {
  const at = cookies?.indexOf(`${name}=`) ?? -1;
  if (cookies === undefined || at < 0) return '';
  const end = cookies.indexOf(';', at);
  return cookies.slice(at + name.length + 1, end < 0 ? undefined : end);
}

/** The value of `Set-Cookie`. */
export function affinityCookie(name: string, token: string, isHttps: boolean): string {
  return `${name}=${token}; Path=/; HttpOnly; SameSite=Lax${isHttps ? '; Secure' : ''}`;
}
