/** The command `swarmd` in the npm package, which has emitted JavaScript: Node strips no types below node_modules. */
require('./start.cjs')(() => process.argv[2] === 'data-plane' ? import('../lib/data-plane/main.js') : import('../lib/cli/main.js'));
