#!/usr/bin/env -S node --
/**
 * swarmd.ts with the compile cache enabled first. Node then loads its TypeScript parser, a third of a short command's
 * time, only for files that it has not read before.
 */
require('./compile-cache.cjs');
require('./swarmd.ts');
