/**
 * Starts the command line that `load` imports, and sets the exit code.
 *
 * Plain JavaScript and CommonJS (bin/package.json), so that a Node too old for swarmd can still run it and say so.
 */
module.exports = function start(load) {
  if (Number(process.versions.node.split('.')[0]) < 26) {
    process.stderr.write(
      `swarmd needs Node 26 or newer and was started by Node ${process.versions.node}.\n` +
        'It brings its own Node for glibc Linux and macOS, as an optional dependency: install it without --omit=optional.\n' +
        'In a checkout, after `npm ci`, run `npx swarmd ...` or bin/swarmd.\n',
    );
    process.exitCode = 1;
    return;
  }
  // Every write of the Raft log passes through libuv's pool: four slow DNS lookups must not hold it up.
  process.env.UV_THREADPOOL_SIZE ??= '16';
  require('./compile-cache.cjs');
  load()
    .then(({ main }) => main(process.argv))
    .then(
      (code) => {
        process.exitCode = code;
      },
      (error) => {
        console.error(error);
        process.exitCode = 1;
      },
    );
};
