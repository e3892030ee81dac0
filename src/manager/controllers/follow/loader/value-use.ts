/** Watches a commit being loaded, to name the kept values that reach nothing (ADR 174). No warning quotes a value. */
import { join, relative, resolve } from 'node:path/posix';
import { firstNames } from '../../../../base/counted.ts';
import { shellWord } from '../../../../base/shell-word.ts';
import { type SourceValues, valueNames } from '../../../../model/follow/values.ts';
import { contextsOf } from '../../../../model/images/builds.ts';
import { pathInside } from '../../../../model/volumes/directories.ts';
import type { Project } from '../../../../projects/find.ts';
import { parseEnvFile } from '../../../../stacks/compose/env-file.ts';
import type { ReadFile } from '../../../../stacks/compose/load-context.ts';
import type { StackPlan } from '../../../../stacks/compose/load-stack.ts';
import { type CommitFiles, ROOT } from '../git/commit-files.ts';

type Variables = Readonly<Record<string, string>>;

export interface ValueUse {
  /** The same variables, which record each lookup. */
  readonly watchedVariables: (env: Variables) => Variables;
  /** The same project, which records each file that it reads. */
  readonly watchedProject: (project: Project) => Project;
  /** Records the kept files that the builds got. Without it, every file in a context counts as used. */
  readonly onPacked: (paths: ReadonlySet<string>) => void;
  /** @param plan absent for Kubernetes manifests, which use no values. */
  readonly warnings: (stack: string, project: Project, plan?: StackPlan) => string[];
}

export function watchValues(values: SourceValues, files: CommitFiles): ValueUse {
  const [lookedUp, read] = [new Set<unknown>(), new Set<string>()];
  let packed: ReadonlySet<string> | undefined;
  const real = (path: string): string => {
    const found = files.realPath(resolve(ROOT, path));
    return found.ok ? found.value : path;
  };
  return {
    watchedVariables: (env) =>
      new Proxy(env, {
        get(target, name): unknown {
          lookedUp.add(name);
          return Reflect.get(target, name);
        },
      }),
    watchedProject(project) {
      const readFile: ReadFile = (path) => {
        read.add(path);
        return project.input.readFile(path);
      };
      return { ...project, input: { ...project.input, readFile } };
    },
    onPacked: (paths) => void (packed = paths),
    warnings(stack, { input, files: { composeFile, envFile = [] } }, plan) {
      if (Object.values(valueNames(values)).flat().length === 0) return [];
      const dotEnv = join(input.directory, '.env');
      // `env_file: .env` passes every variable on.
      const isUsed = (name: string): boolean => lookedUp.has(name) || read.has(dotEnv);
      const opened = new Set([...composeFile, ...envFile, ...read].map(real));
      const delivered = plan ? deliveredPaths(plan).map(real) : [];
      const sources = [...opened, ...delivered];
      const contexts = plan ? contextPaths(plan).map(real) : [];
      const isOutside = (places: readonly string[], path: string): boolean =>
        places.every((place) => pathInside(place, join(ROOT, path)) === null);
      const unread = valueNames(values).files.filter((path) => isOutside(sources, path));
      const unused = unread.filter((path) => isOutside(contexts, path));
      const unpacked = unread.filter((path) => !unused.includes(path) && packed?.has(path) === false);
      const losers = new Set([dotEnv, ...envFile].map(real));
      const isInBuild = (path: string): boolean =>
        packed?.has(path) ?? (values.files[path]?.isNamed === true && !isOutside(contexts, path));
      const passed = valueNames(values)
        .files.filter((path) => !isOutside(delivered, path) || isInBuild(path))
        .map(real);
      const definers = [...new Set([...opened, ...passed])].map((path) => ({
        path: relative(ROOT, path),
        loses: losers.has(path) && (path === real(dotEnv) || !read.has(path)),
        isPassed: passed.includes(path),
        variables: variablesIn(files, path),
      }));
      return [
        ...variableWarnings(stack, values, isUsed, definers),
        ...listed(
          unused,
          (names) => `nothing uses the file ${names}; its path must start at the repository's root`,
        ),
        ...listed(
          unpacked,
          (names) =>
            `nothing uses the file ${names}; a build gets it if you send it with --secret-file, and .dockerignore does not list it`,
        ),
      ];
    },
  };
}

/** A file that the project has read or passes on, and what it defines if it is a file of variables. */
interface Definer {
  readonly path: string;
  /** A kept variable wins over this file. */
  readonly loses: boolean;
  /** A service or a build gets the whole file, and may read any variable from it. */
  readonly isPassed: boolean;
  readonly variables: ReadonlyMap<string, string>;
}

function variablesIn(files: CommitFiles, path: string): Map<string, string> {
  const content = files.readFile(path);
  const parsed = content.ok ? parseEnvFile(content.value, 'compose-or-raw', () => undefined) : content;
  return new Map(parsed.ok ? parsed.value.assignments.map(({ name, value }) => [name, value]) : []);
}

function variableWarnings(
  stack: string,
  { variables, files }: SourceValues,
  isUsed: (name: string) => boolean,
  definers: readonly Definer[],
): string[] {
  const names = Object.keys(variables).filter((name) => !name.startsWith('COMPOSE_'));
  const conflicts = definers.flatMap(({ path, loses, variables: own }) => {
    const isKept = Object.hasOwn(files, path);
    // A committed file may give one service a value of its own, under a name that is used elsewhere.
    const differing = names.filter(
      (name) => own.has(name) && own.get(name) !== variables[name] && (isKept || !(loses || isUsed(name))),
    );
    // The reader's file at that path may be another environment's.
    const advice = `to replace that file, for builds too: swarmd stack values ${stack} --secret-file ${shellWord(path)}=FILE`;
    return listed(differing, (shown) =>
      loses
        ? `the kept variable ${shown} wins over the value in ${path}; ${advice}`
        : `services get ${shown} from ${path}, which has another value than the kept variable; ${advice}`,
    );
  });
  const isDefined = (name: string): boolean =>
    definers.some(({ loses, isPassed, variables: own }) => (isPassed || !loses) && own.has(name));
  const unused = names.filter((name) => !isUsed(name) && !isDefined(name));
  return [
    ...conflicts,
    ...listed(
      unused,
      (shown) => `nothing uses the variable ${shown}; name it under \`environment\` of a service`,
    ),
  ];
}

/** The files and directories that reach a service or a build without being read here, apart from contexts. */
function deliveredPaths({ binds, builds }: StackPlan): string[] {
  const secrets = builds.flatMap(({ recipe }) => ('error' in recipe ? [] : recipe.secrets));
  return [
    ...binds.map(({ source }) => source),
    ...secrets.flatMap((secret) => ('file' in secret ? secret.file : [])),
  ].filter(isInRepository);
}

function contextPaths({ builds }: StackPlan): string[] {
  return builds
    .flatMap(({ recipe }) =>
      'error' in recipe ? [] : [...contextsOf(recipe), resolve('/', recipe.context, recipe.dockerfile)],
    )
    .filter(isInRepository);
}

function isInRepository(path: string): boolean {
  return pathInside(ROOT, path) !== null;
}

function listed(names: readonly string[], text: (shown: string) => string): string[] {
  return names.length === 0 ? [] : [text(firstNames(names))];
}
