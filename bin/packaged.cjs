/** The command `swarmd` in the npm package, which has emitted JavaScript: Node strips no types below node_modules. */
require('./start.cjs')(() => import('../lib/cli/main.js'));
