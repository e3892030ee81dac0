/**
 * The linter's configuration, made from the table of rules.ts: `node tools/imports/lint-config.ts` writes
 * .oxlintrc.json. A test compares the two.
 *
 * The linter's patterns see an import as it is written, not the file it leads to. So it holds the coarse rules, which
 * top-level directory and which package; the import table's test checks the fine ones.
 */
import { matchesGlob } from 'node:path';
import { globSync, writeFileSync } from 'node:fs';
import { projectRoot } from './check.ts';
import { type ImportRule, impureGlobals, importRules, packageAdapters } from './rules.ts';

const TOP_DIRECTORIES = [
  ...new Set(importRules.flatMap((rule) => rule.files.map((glob) => glob.split('/')[0] as string))),
].toSorted();

interface RestrictedImports {
  readonly paths: readonly { readonly name: string; readonly message: string }[];
  readonly patterns: readonly { readonly regex: string; readonly message: string }[];
}

function forbiddenDirectories(rule: ImportRule): string[] {
  const own = rule.files.map((glob) => glob.split('/')[0]);
  const allowed = [...rule.mayImport, ...(rule.mayImportTypes ?? [])];
  // In an import as it is written, `../network/` may also be src/model/network.
  const isAmbiguous = (name: string): boolean =>
    own.some((top) => globSync(`src/${top}/**/${name}/`, { cwd: projectRoot }).length > 0);
  return TOP_DIRECTORIES.filter(
    (name) =>
      !own.includes(name) &&
      !allowed.some((glob) => glob.startsWith(`${name}/`) || matchesGlob(`${name}/file.ts`, glob)) &&
      !isAmbiguous(name),
  );
}

/** Whether every file that `rule` covers is in a directory that may import the package as a whole. */
function inAdapterDirectory(rule: ImportRule, adapters: readonly string[]): boolean {
  return rule.files.every((glob) =>
    adapters.some((adapter) => adapter.endsWith('/**') && glob.startsWith(adapter.slice(0, -2))),
  );
}

function restrictedImports(rule: ImportRule, allowedPackages: readonly string[]): RestrictedImports {
  const directories = forbiddenDirectories(rule);
  return {
    paths: Object.entries(packageAdapters)
      .filter(([name, adapters]) => !allowedPackages.includes(name) && !inAdapterDirectory(rule, adapters))
      .map(([name, adapters]) => ({ name, message: `only ${adapters.join(', ')} may import it` })),
    patterns: [
      {
        regex: '^(\\.\\./)+(test|bench|bin|examples)/',
        message: 'src never imports tests, benchmarks or examples',
      },
      ...(directories.length === 0
        ? []
        : [
            {
              regex: `^(\\.\\./)+(${directories.join('|')})/`,
              message: `${rule.files.join(', ')} may not import it`,
            },
          ]),
    ],
  };
}

function override(rule: ImportRule, files = rule.files, allowedPackages: readonly string[] = []): unknown {
  return {
    files: files.map((glob) => `src/${glob}`),
    rules: {
      'no-restricted-imports': ['error', restrictedImports(rule, allowedPackages)],
      'no-restricted-globals': rule.pure ? ['error', ...impureGlobals] : 'off',
      'no-restricted-properties': rule.pure
        ? ['error', { object: 'Math', property: 'random', message: 'randomness is an argument' }]
        : 'off',
      'oxc/no-async-await': rule.pure ? 'error' : 'off',
    },
  };
}

/** An override for each adapter that is narrower than the rule that covers it. Narrower ones come last, and win. */
function adapterOverrides(): unknown[] {
  const globs = [...new Set(Object.values(packageAdapters).flat())].toSorted((a, b) => a.length - b.length);
  return globs.flatMap((adapter) => {
    const sample = adapter.replace('**', 'file.ts');
    const covers = (glob: string): boolean => matchesGlob(sample, glob);
    const rule = importRules.findLast(({ files }) => files.some(covers));
    if (rule === undefined) throw new Error(`no import rule covers the adapter ${adapter}`);
    if (inAdapterDirectory(rule, [adapter])) return [];
    const packages = Object.entries(packageAdapters).filter(([, adapters]) => adapters.some(covers));
    return [
      override(
        rule,
        [adapter],
        packages.map(([name]) => name),
      ),
    ];
  });
}

/** The content of .oxlintrc.json. */
export function lintConfig(): unknown {
  return {
    plugins: ['typescript', 'oxc', 'unicorn', 'import', 'node'],
    categories: { correctness: 'error' },
    options: { typeAware: true },
    ignorePatterns: ['node_modules', '/dist'],
    rules: {
      eqeqeq: 'error',
      'no-var': 'error',
      'prefer-const': 'error',
      'import/no-cycle': 'error',
      'import/no-default-export': 'error',
      'typescript/consistent-type-imports': 'error',
      'typescript/no-explicit-any': 'error',
      'typescript/no-misused-spread': 'off',
      'typescript/unbound-method': 'off',
      // A copy taken before a loop that changes the original is not useless.
      'unicorn/no-useless-spread': 'off',
      'unicorn/no-useless-fallback-in-spread': 'off',
      'typescript/no-floating-promises': [
        'error',
        {
          allowForKnownSafeCalls: [
            { from: 'package', name: ['test', 'describe', 'it', 'suite'], package: 'node:test' },
          ],
        },
      ],
      'typescript/no-misused-promises': ['error', { checksVoidReturn: false }],
      'typescript/switch-exhaustiveness-check': ['error', { considerDefaultExhaustiveForUnions: true }],
    },
    overrides: [...importRules.map((rule) => override(rule)), ...adapterOverrides()],
  };
}

if (import.meta.main) {
  writeFileSync(
    new URL('../../.oxlintrc.json', import.meta.url),
    `// Generated from tools/imports/rules.ts by tools/imports/lint-config.ts. Do not edit.\n${JSON.stringify(lintConfig(), null, 2)}\n`,
  );
}
