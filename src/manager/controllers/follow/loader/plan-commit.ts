/** Runs the planner of projects on a commit, with the leader behind its ports. */
import { hash } from 'node:crypto';
import { relative, resolve } from 'node:path/posix';
import { canonicalText } from '../../../../base/canonical-text.ts';
import { systemClock } from '../../../../base/clock.ts';
import type { Result } from '../../../../base/result.ts';
import { decodeText } from '../../../../base/text-file.ts';
import { baseImages } from '../../../../builds/base-images.ts';
import type { ProjectOutcome, RelativeBind } from '../../../calls/repositories.ts';
import { definitionDigest } from '../core/source.ts';
import { NO_VALUES, type SourceValues } from '../../../../model/follow/values.ts';
import type { ResolveMode } from '../../../../model/image-origin.ts';
import type { NamedImage } from '../../../../model/images/resolve.ts';
import type { ServiceSpec } from '../../../../model/spec.ts';
import { isJob } from '../../../../model/workload/service-mode.ts';
import { bindUses } from '../../../../projects/binds/uses.ts';
import { pinStack } from '../../../../projects/images.ts';
import type { Selection } from '../../../../projects/load.ts';
import { watchingTags } from '../../../../projects/moved-tags.ts';
import { skippingOthers, sparingOthers } from '../../../../projects/no-deps.ts';
import type { ApiCaller, ProjectPorts, Reporter } from '../../../../projects/ports.ts';
import { orphanPolicy, prepareProject, warnOfOrphans } from '../../../../projects/prepare.ts';
import { finalServices, type TargetOptions, warnOfDisabled } from '../../../../projects/target.ts';
import type { ResolvedImage } from '../../../../registry/resolve-image.ts';
import { toDefinition } from '../../../../stacks/compose/definition.ts';
import type { StackPlan } from '../../../../stacks/compose/load-stack.ts';
import { buildFilesOf } from './build-files.ts';
import { type CommitFiles, ROOT } from '../git/commit-files.ts';
import type { LoadPorts, LoadRequest } from './load-request.ts';
import type { ValueUse } from './value-use.ts';

type Ports = LoadPorts & Reporter & Pick<ValueUse, 'onPacked'> & { readonly files: CommitFiles };

export async function planCommit(
  { spec, planning, values = NO_VALUES }: LoadRequest,
  { plan: written, input, names }: Selection,
  ports: Ports,
): Promise<ProjectOutcome & { readonly plan: StackPlan }> {
  const { appliedDigest, dryRun = false, followsCommit = false, job } = planning ?? {};
  const unbuilt = digestOf(written, ports.files, []);
  if (written.builds.length === 0 && unbuilt === appliedDigest) return { plan: written, digest: unbuilt };
  const api = { call: (method, params) => ports.request({ kind: 'call', method, params }) } as ApiCaller;
  let images: readonly NamedImage[] = [];
  const projectPorts: ProjectPorts = {
    files: ports.files,
    commit: { followsCommit },
    report: (kind, text) => ports.report(kind, text),
    api,
    clock: systemClock(),
    // The leader kills the process instead.
    interrupt: new AbortController().signal,
    registries: {
      resolve: async (image) => {
        const found = (await ports.request({ kind: 'resolve', image })) as Result<ResolvedImage>;
        if (!found.ok) ports.report('note', `${image}: ${found.reason}`);
        return found.ok ? found.value : null;
      },
      has: async (image) => (await ports.request({ kind: 'registry', image })) === true,
    },
    build: async (plan) => (images = await build(plan, values, ports)),
  };
  if (job !== undefined) return { plan: await planJob(projectPorts, written, names, spec.resolveImage) };
  const orphans = orphanPolicy(input, spec.prune || undefined);
  const { plan, whole, backup } = await prepareProject(projectPorts, written, {
    prunes: orphans === 'remove',
    names,
    dryRun,
    backup: spec.project?.backup === true,
  });
  const digest = digestOf(written, ports.files, images);
  if (spec.project === undefined) return { plan, digest };
  if (orphans === 'warn') await warnOfOrphans(projectPorts, whole);
  await warnOfDisabled(projectPorts, plan);
  const target = {
    prune: orphans === 'remove',
    ...(await skippingOthers(api, plan.services)),
    ...(await sparingOthers(api, plan.name, plan.services)),
  };
  const { monitorMs } = spec.project;
  const existing = await api.call('service.list', { stack: plan.name });
  const pinned = await finalServices(projectPorts, plan, existing, pinning(projectPorts, spec.resolveImage));
  const services = pinned.map((one) =>
    monitorMs === undefined || isJob(one) ? one : { ...one, update: { ...one.update, monitorMs } },
  );
  return {
    plan: { ...plan, services },
    digest,
    target,
    relativeBinds: relativeBindsOf(written),
    ...(backup && { backup }),
    ...(dryRun && { baseImages: basesOf(plan, ports.files) }),
  };
}

/** Builds and places only the named services. They keep their dependencies, which `run` starts. */
async function planJob(
  projectPorts: ProjectPorts,
  written: Selection['plan'],
  names: readonly string[],
  mode: ResolveMode,
): Promise<StackPlan> {
  const { plan } = await prepareProject(projectPorts, written, { names, deps: false });
  const existing = await projectPorts.api.call('service.list', { stack: plan.name });
  const services = (await finalServices(projectPorts, plan, existing, pinning(projectPorts, mode))).map(
    (one) => {
      const dependsOn = written.services.find(({ name }) => name === one.name)?.dependsOn;
      return { ...one, ...(dependsOn && { dependsOn }) };
    },
  );
  return { ...plan, services };
}

/** With `changed`, a push upgrades `postgres:latest` only if its service has `pull_policy: always`. */
function pinning(projectPorts: ProjectPorts, mode: ResolveMode): TargetOptions['withImages'] {
  const modeOf = ({ task }: ServiceSpec): ResolveMode =>
    mode === 'changed' && task.container.pullPolicy === 'always' ? 'always' : mode;
  const pin: TargetOptions['withImages'] = async (_api, services, existing) => {
    const pinned = new Map<string, ServiceSpec>();
    for (const [own, group] of Map.groupBy(services, modeOf))
      for (const spec of await pinStack(projectPorts, own, group, existing)) pinned.set(spec.name, spec);
    return services.map((spec) => pinned.get(spec.name) ?? spec);
  };
  return mode === 'never' ? pin : watchingTags(projectPorts, pin, mode === 'changed');
}

/** `${PWD}/conf` counts too. */
function relativeBindsOf(plan: StackPlan): RelativeBind[] {
  const relativeBinds = plan.binds.filter(
    ({ source, isRelative }) => isRelative || `${source}/`.startsWith(`${ROOT}/`),
  );
  return bindUses({ ...plan, relativeBinds }).map(({ bind: { service, source }, target, path }) => ({
    service,
    target,
    path,
    repositoryPath: relative(ROOT, source),
  }));
}

function basesOf({ builds }: StackPlan, files: CommitFiles): string[] {
  return builds.flatMap(({ recipe }) => {
    if ('error' in recipe) return [];
    const file = files.readFile(resolve('/', recipe.context, recipe.dockerfile));
    return baseImages(recipe.dockerfileInline ?? (file.ok ? decodeText(file.value) : ''), recipe.args);
  });
}

async function build(plan: StackPlan, values: SourceValues, ports: Ports): Promise<NamedImage[]> {
  const { packBuilds } = await import('../../../../builds/pack.ts');
  const { builds: wanted, sources, given } = buildFilesOf(plan, ports.objects, ports.files, values.files);
  const builds = await packBuilds(wanted, sources, ports.directory, plan.services);
  ports.onPacked(given);
  if (given.size > 0)
    ports.report(
      'note',
      `the build gets your ${[...given].join(', ')}; to keep a file out of the image, list it in .dockerignore`,
    );
  return (await ports.request({ kind: 'build', builds })) as NamedImage[];
}

/** Without binds and builds it is the digest that 0.2 and 0.3 stored, so an upgrade deploys nothing. */
function digestOf(written: StackPlan, files: CommitFiles, images: readonly NamedImage[]): string {
  const own = definitionDigest(toDefinition(written));
  const bound = [...new Set(written.relativeBinds.map(({ source }) => source))].sort();
  const more = [...bound.map((path) => files.versionOf(path)), ...images.map(({ id, names }) => [id, names])];
  return more.length === 0 ? own : hash('sha256', canonicalText([own, more]));
}
