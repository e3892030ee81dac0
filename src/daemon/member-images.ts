/** Connects a member's cluster images to its engine, the managers and the other nodes. */
import { existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { failedPrecondition, invalidArgument } from '../base/errors.ts';
import type { NodeBuilder } from '../builds/node/builder.ts';
import type { BuildOrder } from '../model/images/builds.ts';
import { clusterSupports } from '../manager/state/feature-levels.ts';
import type { StateView } from '../manager/state/view.ts';
import { BUILD_METHOD, OFFER_METHOD, SYNC_METHOD } from '../model/images/messages.ts';
import { parseAddress } from '../rpc/address.ts';
import { connect } from '../rpc/client.ts';
import type { RpcConnection, RpcHandlers } from '../rpc/types.ts';
import { imageEngine } from '../worker/images/engine.ts';
import { NodeImages } from '../worker/images/node-images.ts';
import { ImageStore } from '../worker/images/store.ts';
import { askHelper } from '../registry/credential-helpers.ts';
import { callManagers, type MemberLinks, NO_HANDLERS } from '../membership/manager-client.ts';
import type { NodeOptions } from '../membership/options.ts';

/** Both ends hash and write at full speed, so a late ping is no sign of a lost node. */
const TRANSFER_PING_TIMEOUT_MS = 10_000;

/** @param state undefined on a worker. */
export function memberImages(
  options: NodeOptions,
  member: MemberLinks,
  state: () => StateView | undefined,
): NodeImages {
  const { nodeId, clock, log } = member;
  const engineHost = options.runtimes.includes('docker') ? options.engineHost : null;
  return new NodeImages({
    nodeId,
    clock,
    log: log.child({ part: 'images' }),
    store: new ImageStore(join(options.dataDir, 'images')),
    engine: engineHost === null ? null : imageEngine(engineHost),
    keepsGzip() {
      const view = state();
      return view !== undefined && clusterSupports(view, 'clusterBuilds');
    },
    callLeader: (method, params, signal) =>
      callManagers(member.managers(), member.connectToManager, method, { params }, signal),
    connect: (source, signal) => connectForTransfer(member, source, signal),
  });
}

/** Serves the leader's builds. Their code is loaded at the first build, or to clean up after a killed daemon. */
export function buildStreams(
  { dataDir, engineHost }: NodeOptions,
  images: NodeImages,
  { clock, log }: Pick<MemberLinks, 'clock' | 'log'>,
): RpcHandlers['streams'] {
  const directory = join(dataDir, 'builds');
  const open = async (): Promise<NodeBuilder | null> => {
    const loaded = await import('../builds/node/builder.ts');
    return engineHost === null
      ? null
      : await loaded.NodeBuilder.open({ engineHost, images, askHelper, directory, clock, log });
  };
  let opened =
    existsSync(directory) && readdirSync(directory).some((name) => /^(?:job|kept)-/.test(name))
      ? open()
      : null;
  return {
    async [BUILD_METHOD](params, stream, { signal }) {
      const builder = await (opened ??= open());
      if (builder === null) throw failedPrecondition('the node has no container engine');
      await builder.serve(params as BuildOrder, stream, signal);
    },
  };
}

/** Connects to another node, to read an image or a volume's repository. */
export async function connectForTransfer(
  member: MemberLinks,
  source: { readonly nodeId: string; readonly address: string },
  signal: AbortSignal,
): Promise<RpcConnection> {
  const { clock, log } = member;
  const target = parseAddress(source.address);
  if (!target.ok) throw invalidArgument(target.reason);
  const credentials = { kind: 'node', ...member.credentials(), expectNodeId: source.nodeId } as const;
  const limits = { pingTimeoutMs: TRANSFER_PING_TIMEOUT_MS };
  return await connect({
    ...target.value,
    credentials,
    handlers: NO_HANDLERS,
    limits,
    clock,
    log,
    signal,
  });
}

/** Adds the leader's calls to the handlers of a connection to a manager. */
export function withImageCalls(handlers: RpcHandlers, images: NodeImages): RpcHandlers {
  const calls: RpcHandlers['calls'] = {
    [SYNC_METHOD]: (params, { signal }) => images.sync(params, signal),
    [OFFER_METHOD]: (params, { signal }) => images.offer((params as { image: string }).image, signal),
  };
  return { ...handlers, calls: { ...handlers.calls, ...calls } };
}
