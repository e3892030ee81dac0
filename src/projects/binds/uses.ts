/** The relative binds of a project, and what is known about their sources. */
import { relative, resolve } from 'node:path/posix';
import { escapeValue } from '../../base/control-characters.ts';
import { SwarmdError } from '../../base/errors.ts';
import { containersOf } from '../../model/pod.ts';
import type { ContainerSpec, Mount, ServiceSpec } from '../../model/spec.ts';
import type { BundleEntry } from '../../model/stack/bundle.ts';
import type { StackBind } from '../../stacks/compose/load-context.ts';
import type { StackPlan } from '../../stacks/compose/load-stack.ts';
import { pathInside } from '../../model/volumes/directories.ts';

export interface BindUse {
  readonly bind: StackBind;
  readonly service: ServiceSpec;
  readonly container: ContainerSpec;
  readonly mount: Mount;
  /** The source, relative to the project's directory. */
  readonly path: string;
  /** Normalized. */
  readonly target: string;
}

export interface BindContent {
  /** Named relative to the bind's source. */
  readonly entries: BundleEntry[];
  /** Empty stand-ins for what other mounts cover. */
  readonly mountPoints: BundleEntry[];
  /** The names of repositories. */
  readonly omitted: string[];
}

/** Reads the project's directory. `kindOf` and `read` throw a {@link bindError} for what cannot be sent. */
export interface BindReader {
  /** A `skeleton` has subdirectories, but no files other than placeholders. */
  kindOf(use: BindUse): 'missing' | 'empty' | 'skeleton' | 'directory' | 'file';
  /** @param only the names to read, if not all. */
  read(use: BindUse, isCovered: (name: string) => boolean, only?: ReadonlySet<string>): BindContent;
  /** The names in a directory that git tracks, with their parents. A lone `.gitkeep` does not count. */
  tracked(use: BindUse): ReadonlySet<string>;
}

export function bindUses({ services, relativeBinds }: StackPlan): BindUse[] {
  return services.flatMap((service) =>
    containersOf(service.task).flatMap((container) =>
      container.mounts.flatMap((mount) => {
        const bind = relativeBinds.find((one) => one.service === service.name && one.source === mount.source);
        if (bind === undefined) return [];
        const [path, target] = [relative(bind.directory, bind.source), resolve('/', mount.target)];
        return { bind, service, container, mount, path, target };
      }),
    ),
  );
}

/** The names in the bind at which the container has other mounts. */
export function coveredNames({ container, target }: BindUse): string[] {
  return container.mounts.flatMap((other) => pathInside(target, resolve('/', other.target)) || []);
}

/** Whether another mount of the container hides `name` of the bind. */
export function isCovered(use: BindUse, name: string): boolean {
  return coveredNames(use).some((one) => pathInside(one, name) !== null);
}

export function isBlank(kind: ReturnType<BindReader['kindOf']>): boolean {
  return kind === 'missing' || kind === 'empty' || kind === 'skeleton';
}

export function isOutside({ path }: BindUse): boolean {
  return pathInside('..', path) !== null;
}

export function shownPath(use: BindUse): string {
  return isOutside(use) ? use.bind.source : `./${use.path}`;
}

const OTHER_WAYS =
  'Build the files into the image, use a named volume or an absolute path on the node, or run "swarmd up" on a manager';

export function bindError(use: BindUse, problem: string, advice = OTHER_WAYS): SwarmdError {
  return new SwarmdError(
    'COMPOSE',
    escapeValue(`${use.bind.origin}: ${shownPath(use)} ${problem}. ${advice}`),
    { details: { bindProblem: problem } },
  );
}
