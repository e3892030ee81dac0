/** Bundles the source and its dependencies into CommonJS chunks, split where the source imports lazily. */
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { type OutputChunk, type Plugin, rolldown, type RolldownOptions } from 'rolldown';
import { threadModules } from '../../src/system/program.ts';
import { unusedPackages } from '../../src/worker/runtime/docker/dockerode.ts';
import { bundleDashboard, bundleText } from '../dashboard/bundle.ts';
import { addons } from './addons.ts';
import { DATA_PLANE_CHUNK, MAIN_CHUNK } from './assets.ts';
import { compiledAhead } from './compiled-ahead.ts';
import { root } from './project.ts';

/** The JavaScript of the executable; the same for every architecture. */
export interface Bundle {
  /** The script that Node starts. */
  readonly loader: string;
  /** Source by chunk name; each evaluates to a function of `exports`, `require` and `module`. */
  readonly chunks: ReadonlyMap<string, string>;
  /** The chunks whose functions are all compiled at build time. */
  readonly compiledAhead: ReadonlySet<string>;
  /** The files that browsers load, as one JSON object. */
  readonly dashboard: string;
  /** Absolute paths of all files that went in. */
  readonly inputs: ReadonlySet<string>;
}

/** Accelerators that `ws` uses if they happen to be installed. */
const OPTIONAL_PACKAGES = ['bufferutil', 'utf-8-validate'];
const EMPTY = '\0empty';
const LAZY_REQUIRE = 'createRequire(import.meta.url)(';
/**
 * Packages that are required on first use, if ever. Each gets a chunk of its own: it would stay in its importer's, and V8
 * keeps the source of a loaded chunk in memory.
 */
const LAZY_PACKAGES = [
  're2js',
  'dockerode',
  'pino',
  'light-my-request',
  '@fastify/ajv-compiler',
  '@fastify/fast-json-stringify-compiler',
];
/** Modules of Node that a package loads at once, for a feature that swarmd does not use. */
const UNUSED_BUILTINS: Readonly<Record<string, string>> = {
  'node:child_process': 'commander',
  'node:http2': 'fastify',
};
const chunkOf = (name: string): string => name.replace('@', '').replaceAll('/', '-');
const runtime = (file: string): string => join(import.meta.dirname, 'runtime', file);

const singleExecutable: Plugin = {
  name: 'single-executable',
  resolveId: (id, importer = '') => {
    if (LAZY_PACKAGES.includes(id)) return { id: `./${chunkOf(id)}.js`, external: true };
    const isUnused = id in UNUSED_BUILTINS && importer.includes(`/node_modules/${UNUSED_BUILTINS[id]}/`);
    return isUnused || unusedPackages.includes(id) ? EMPTY : null;
  },
  load(path) {
    if (path === EMPTY) return 'module.exports = {};';
    const addon = addons.find(({ loader }) => path.endsWith(`/node_modules/${loader}`));
    if (addon === undefined) return null;
    const loaded = `require(${JSON.stringify(runtime('addon.ts'))}).loadAddon('${addon.name}')`;
    return `module.exports = ${addon.exports(loaded)};`;
  },
  transform(source, path) {
    if (!path.startsWith(join(root, 'src')) || path === join(root, 'src/system/program.ts')) return null;
    // The source requires some packages on first use; the bundler follows only a plain `require`.
    const code = source.replaceAll(LAZY_REQUIRE, 'require(');
    if (code.includes('import.meta'))
      this.error(`${path} uses import.meta; use src/system/program.ts instead`);
    return code === source ? null : { code, moduleType: 'ts' };
  },
};

async function generate(input: RolldownOptions['input'] & object): Promise<OutputChunk[]> {
  const build = await rolldown({
    input,
    cwd: root,
    platform: 'node',
    external: OPTIONAL_PACKAGES,
    plugins: [singleExecutable],
    // A module of Node that a chunk does not use is not loaded for it. Neither is one of zod's, which
    // declares them free of side effects: an unused one would keep all the others whole.
    treeshake: {
      moduleSideEffects: (id, isExternal) => !isExternal && !id.includes('/node_modules/zod/v4/'),
    },
    // Read only by src/system/program.ts, and there only in the other forms of the program.
    transform: { define: { 'import.meta.url': 'undefined' } },
    onLog(level, log) {
      if (level === 'warn' && log.code !== 'INEFFECTIVE_DYNAMIC_IMPORT')
        throw new Error(`bundler: ${log.message}`);
    },
  });
  try {
    const { output } = await build.generate({
      format: 'cjs',
      strict: true,
      dynamicImportInCjs: false,
      entryFileNames: '[name].js',
      chunkFileNames: '[name].js',
      comments: false,
      // Lines and the names of functions and classes stay, for stack traces.
      // V8 keeps the source in memory: at one byte a character if all are ASCII.
      minify: {
        compress: false,
        mangle: { keepNames: true },
        codegen: { removeWhitespace: false, asciiOnly: true },
      },
    });
    return output.filter((file) => file.type === 'chunk');
  } finally {
    await build.close();
  }
}

/** Bundles the program. A warning of the bundler, such as an import that it cannot follow, is an error. */
export async function bundle(): Promise<Bundle> {
  const threads = threadModules.map((name) => [chunkOf(name), join(root, `src/${name}.ts`)]);
  const packages = LAZY_PACKAGES.map((name) => [chunkOf(name), fileURLToPath(import.meta.resolve(name))]);
  const chunks = await generate({
    [MAIN_CHUNK.replace(/\.js$/, '')]: runtime('main.ts'),
    [DATA_PLANE_CHUNK.replace(/\.js$/, '')]: runtime('data-plane.ts'),
    ...(Object.fromEntries([...threads, ...packages]) as Record<string, string>),
  });
  const [loader = ''] = (await generate([runtime('loader.ts')])).map(({ code }) => code);
  const wrap = (code: string): string => `(function (exports, require, module) {${code}\n})`;
  const browser = await bundleDashboard();
  return {
    loader,
    chunks: new Map(chunks.map(({ fileName, code }) => [fileName, wrap(code)])),
    compiledAhead: compiledAhead(chunks),
    dashboard: bundleText(browser),
    inputs: new Set([...chunks.flatMap(({ moduleIds }) => moduleIds), ...browser.inputs]),
  };
}
