/** Keeps compiled code between runs: commands then start in a third of the time. Without a directory, nothing is kept. */
const { existsSync, mkdirSync } = require('node:fs');
const { join } = require('node:path');

try {
  // The user's own directory by the user database: a shared one, or another user's $HOME, could bring others' code.
  const cache = process.env.XDG_CACHE_HOME || join(require('node:os').userInfo().homedir, '.cache');
  // One level alone: a home that is not there is not made, and Node would try for ever where nothing can be made.
  if (!existsSync(cache)) mkdirSync(cache, { mode: 0o700 });
  require('node:module').enableCompileCache(join(cache, 'swarmd'));
} catch {
  // No entry in the user database, or no home, or an old Node: commands start slower.
}
