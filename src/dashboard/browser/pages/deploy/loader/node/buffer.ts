/** `node:buffer` for the loaders. */
// The file's name selects the package instead of Node's module.
export { Buffer } from 'buffer/index.js';

export function isUtf8(content: Uint8Array): boolean {
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(content);
    return true;
  } catch {
    return false;
  }
}
