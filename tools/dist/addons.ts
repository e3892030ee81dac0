/** The native addons of the executable: where each one's prebuilt file is, and which module of its library loads it. */
import type { Architecture } from './project.ts';

export interface Addon {
  readonly name: string;
  /** The library's module that searches the disk for the addon, below node_modules. The bundle replaces it. */
  readonly loader: string;
  /** What that module exports, given an expression for the loaded addon. */
  exports(addon: string): string;
  /** The package that holds the prebuilt file, and the file's path in it; null where there is none. */
  file(arch: Architecture): readonly [packageName: string, path: string] | null;
}

export const addons: readonly Addon[] = [
  {
    name: 'classic-level',
    loader: 'classic-level/binding.js',
    exports: (addon) => addon,
    file: (arch) => [
      'classic-level',
      `prebuilds/linux-${arch}/classic-level${arch === 'arm64' ? '.armv8' : ''}.node`,
    ],
  },
  {
    name: 'msgpackr-extract',
    loader: 'msgpackr-extract/index.js',
    exports: (addon) => addon,
    // For arm64 it is published for musl only. It is an accelerator: msgpackr decodes in JavaScript without it.
    file: (arch) =>
      arch === 'x64' ? ['@msgpackr-extract/msgpackr-extract-linux-x64', 'node.napi.glibc.node'] : null,
  },
  {
    name: 'node-pty',
    loader: '@lydell/node-pty/requireBinary.js',
    exports: (addon) => `{ requireBinary: () => ${addon} }`,
    file: (arch) => [`@lydell/node-pty-linux-${arch}`, 'pty.node'],
  },
];
