/** `node:path/posix` for the loaders. */

export function isAbsolute(path: string): boolean {
  return path.startsWith('/');
}

export function normalize(path: string): string {
  const kept: string[] = [];
  for (const part of path.split('/')) {
    if (part === '' || part === '.') continue;
    if (part !== '..') kept.push(part);
    else if ((kept.at(-1) ?? '..') !== '..') kept.pop();
    else if (!isAbsolute(path)) kept.push(part);
  }
  const end = path.endsWith('/') ? '/' : '';
  if (kept.length === 0) return isAbsolute(path) ? '/' : `.${end}`;
  return `${isAbsolute(path) ? '/' : ''}${kept.join('/')}${end}`;
}

export function join(...paths: readonly string[]): string {
  return normalize(paths.filter((path) => path !== '').join('/'));
}

export function dirname(path: string): string {
  let end = path.length;
  while (end > 1 && path[end - 1] === '/') end--;
  const slash = path.lastIndexOf('/', end - 1);
  return slash < 0 ? '.' : path.slice(0, Math.max(1, slash));
}
