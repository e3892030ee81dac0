/** `node:module` for the loaders, which require one package. */
import * as re2js from 're2js';

export function createRequire(): (name: string) => unknown {
  return (name) => {
    if (name === 're2js') return re2js;
    throw new Error(`${name} is not part of the dashboard`);
  };
}
