/** The tutorial starts from three servers without swarmd. */
import type { Guide } from './lib/guide.ts';
import { makeScriptImage } from './lib/shop.ts';

export const guide: Guide = {
  page: 'docs/start/tutorial.md',
  servers: 3,
  prepare: ({ servers }) => Promise.all(servers.map((one) => makeScriptImage(one, 'busybox:1.37', 'sh'))),
};
