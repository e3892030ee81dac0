/** Decides where each bind of a project gets its files: from earlier data, from this machine, or from what is sent. */
import { supports } from '../../base/feature-level.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { type StackInventory, predatesProjects } from '../../model/stack/project.ts';
import { withoutStaleRecords } from '../inventory.ts';
import type { ProjectPlan } from '../load.ts';
import type { ApiCaller, CommitFacts, ProjectFiles } from '../ports.ts';
import { type DirectoryFacts, pathUses, withMovedDirectories, withoutDirectories } from './directories.ts';
import { withEarlierDirectories, withEarlierPaths, withPwdBinds, withHomeVolumes } from './earlier-data.ts';
import { withOwnerLabels, withSentOwner } from './owners.ts';
import { bindReader } from './reader.ts';
import { replaceBinds } from './replace.ts';
import { bindUses } from './uses.ts';
import { pathsWithoutData, unwrittenTrees } from './unwritten.ts';

interface ResolveFacts extends DirectoryFacts {
  readonly files: ProjectFiles;
  readonly deployed: readonly ServiceSpec[];
  readonly level: number;
  readonly commit?: CommitFacts | undefined;
  readonly explains?: boolean;
}

interface ResolvedBinds extends ReturnType<typeof replaceBinds> {
  /** It also locates the directories that the plan keeps. */
  readonly inventory: StackInventory;
}

export async function resolveBinds(
  api: ApiCaller,
  project: ProjectPlan,
  facts: ResolveFacts,
): Promise<ResolvedBinds> {
  const { deployed, level, nodes } = facts;
  const isRemote = facts.local === undefined;
  const { inactive, ...loaded } = withPwdBinds(withHomeVolumes(project, facts), facts);
  const notData =
    isRemote && supports(level, 'lostDirectories')
      ? await pathsWithoutData(api, loaded, facts)
      : new Set<string>();
  const inventory = withEarlierDirectories(loaded, { ...facts, notData });
  const moved = withMovedDirectories(loaded, { ...facts, inventory });
  const { plan, lines } = withEarlierPaths(moved.plan, { ...facts, notData });
  const unwritten =
    isRemote && supports(level, 'projectDirectories') ? await unwrittenTrees(api, plan, facts) : [];
  const redirected = pathUses(plan).filter(({ bind }) => bind === undefined);
  const { files, owner } = withSentOwner(facts.files, plan, deployed, unwritten[0]);
  const replaced = replaceBinds(plan, {
    deployed,
    inventory: withoutDirectories(withoutStaleRecords(inventory)),
    inactive: inactive === undefined ? [] : bindUses(inactive),
    reader: bindReader(files),
    filesRoot: files.root,
    safePaths: [...redirected, ...unwritten].map(({ path }) => path),
    isRemote,
    explains: facts.explains === true,
    commit: supports(level, 'projectDirectories') ? facts.commit : undefined,
    marksBlank: supports(level, 'projectDirectories'),
    hasBundles:
      supports(level, 'projects') &&
      !nodes.some((node) => node.status.state === 'ready' && predatesProjects(node)),
  });
  return {
    plan: supports(level, 'projectDirectories')
      ? withOwnerLabels(replaced.plan, owner, deployed)
      : replaced.plan,
    lines: [...moved.lines, ...lines, ...replaced.lines],
    roots: replaced.roots,
    inventory,
  };
}
