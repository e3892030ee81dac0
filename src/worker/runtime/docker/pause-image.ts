/**
 * The image of pause containers, which is made on the node so that no registry is needed (ADR 119). Its only file is a
 * program that ignores SIGCHLD, so that the kernel reaps the orphans of a shared PID namespace, and then sleeps.
 *
 * It is loaded for the first pause container, and removed after the last.
 */
import { hash } from 'node:crypto';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { failedPrecondition, SwarmdError } from '../../../base/errors.ts';
import { Semaphore } from '../../../base/semaphore.ts';
import { PAUSE_IMAGE } from '../../core/pod.ts';
import { type DockerEngine, ENGINE_SLOW_CALL_MS } from './engine.ts';
import { statusOf } from './errors.ts';
import { tarArchive } from './files.ts';

const PROGRAMS = {
  amd64: {
    machine: 62,
    code: [
      '6a00 6a00 6a00 6a01', // push 0, 0, 0, 1: a sigaction with SIG_IGN
      'b80d000000', //          mov eax, 13: rt_sigaction
      'bf11000000', //          mov edi, 17: SIGCHLD
      '4889e6', //              mov rsi, rsp
      '31d2', //                xor edx, edx
      '41ba08000000', //        mov r10d, 8
      '0f05', //                syscall
      'b822000000', //          mov eax, 34: pause
      '0f05', //                syscall
      'ebf7', //                jmp to pause
    ],
  },
  arm64: {
    machine: 183,
    code: [
      '200080d2', // mov x0, 1
      'ff7fbfa9', // stp xzr, xzr, [sp, -16]!
      'e07fbfa9', // stp x0, xzr, [sp, -16]!: a sigaction with SIG_IGN
      '200280d2', // mov x0, 17: SIGCHLD
      'e1030091', // mov x1, sp
      '020080d2', // mov x2, 0
      '030180d2', // mov x3, 8
      'c81080d2', // mov x8, 134: rt_sigaction
      '010000d4', // svc 0
      '000080d2 010080d2 020080d2 030080d2', // mov x0 to x3, 0
      '280980d2', // mov x8, 73: ppoll
      '010000d4', // svc 0
      'faffff17', // b to the arguments of ppoll
    ],
  },
} as const;

export type PauseArchitecture = keyof typeof PROGRAMS;

const ARCHITECTURES: Readonly<Record<string, PauseArchitecture>> = {
  x86_64: 'amd64',
  amd64: 'amd64',
  aarch64: 'arm64',
  arm64: 'arm64',
};

const ELF_HEADER_BYTES = 64;
const SEGMENT_HEADER_BYTES = 56;
/** Aligned for pages of up to 64 KiB. */
const LOAD_ADDRESS = 0x40_00_00n;

/** A static ELF executable with one segment, which is the whole file. */
export function pauseProgram(architecture: PauseArchitecture): Buffer {
  const { machine, code } = PROGRAMS[architecture];
  const headers = Buffer.alloc(ELF_HEADER_BYTES + SEGMENT_HEADER_BYTES);
  const file = Buffer.concat([headers, Buffer.from(code.join('').replaceAll(' ', ''), 'hex')]);
  file.write('\u007FELF\u0002\u0001\u0001', 'latin1'); // 64 bits, little-endian, version 1
  file.writeUInt16LE(2, 16); // e_type: ET_EXEC
  file.writeUInt16LE(machine, 18);
  file.writeUInt32LE(1, 20); // e_version
  file.writeBigUInt64LE(LOAD_ADDRESS + BigInt(headers.length), 24); // e_entry
  file.writeUInt32LE(ELF_HEADER_BYTES, 32); // e_phoff
  file.writeUInt16LE(ELF_HEADER_BYTES, 52); // e_ehsize
  file.writeUInt16LE(SEGMENT_HEADER_BYTES, 54); // e_phentsize
  file.writeUInt16LE(1, 56); // e_phnum
  const segment = file.subarray(ELF_HEADER_BYTES);
  segment.writeUInt32LE(1, 0); // p_type: PT_LOAD
  segment.writeUInt32LE(5, 4); // p_flags: read and execute
  segment.writeBigUInt64LE(LOAD_ADDRESS, 16); // p_vaddr
  segment.writeUInt32LE(file.length, 32); // p_filesz
  segment.writeUInt32LE(file.length, 40); // p_memsz
  segment.writeUInt32LE(0x1_00_00, 48); // p_align
  return file;
}

/** What `docker save` would write. It is always the same, so daemons that share an engine load one image. */
async function pauseArchive(architecture: PauseArchitecture): Promise<Buffer> {
  const file = (path: string, content: Buffer) => ({ path, uid: 0, gid: 0, mode: 0o555, content });
  const json = (value: unknown): Buffer => Buffer.from(JSON.stringify(value));
  const layer = await tarArchive([file('/pause', pauseProgram(architecture))]);
  const rootfs = { type: 'layers', diff_ids: [`sha256:${hash('sha256', layer)}`] };
  const config = { architecture, os: 'linux', created: new Date(0), config: { Cmd: ['/pause'] }, rootfs };
  return await tarArchive([
    file('/layer.tar', layer),
    file('/config.json', json(config)),
    file('/manifest.json', json([{ Config: 'config.json', RepoTags: [PAUSE_IMAGE], Layers: ['layer.tar'] }])),
  ]);
}

export class PauseImage {
  readonly #engine: DockerEngine;
  readonly #lock = new Semaphore(1);
  /** The pause containers that are being created. */
  #users = 0;

  constructor(engine: DockerEngine) {
    this.#engine = engine;
  }

  /** Loads the image unless the engine has it. It stays while the result is held. */
  async use(signal: AbortSignal): Promise<Disposable> {
    using held = new DisposableStack();
    this.#users += 1;
    held.defer(() => void (this.#users -= 1));
    await this.#lock.run(signal, async () => {
      if (!(await this.#exists(signal))) await this.#load(signal);
    });
    return held.move();
  }

  /** Removes the image. The engine refuses while a container has it. */
  async release(signal: AbortSignal): Promise<void> {
    await this.#lock.run(signal, async () => {
      if (this.#users > 0) return;
      await this.#engine.call('remove the pause image', signal, (abortSignal) =>
        this.#engine.changes
          .getImage(PAUSE_IMAGE)
          .remove({ abortSignal } as object)
          .catch(() => null),
      );
    });
  }

  #exists(signal: AbortSignal): Promise<boolean> {
    return this.#engine.call('inspect the pause image', signal, () =>
      this.#engine.reads
        .getImage(PAUSE_IMAGE)
        .inspect()
        .then(
          () => true,
          (error: unknown) => (statusOf(error) === 404 ? false : Promise.reject(error as Error)),
        ),
    );
  }

  async #load(signal: AbortSignal): Promise<void> {
    const name = (await this.#engine.facts(signal))?.platform?.architecture ?? '';
    const architecture = ARCHITECTURES[name];
    if (architecture === undefined)
      throw failedPrecondition(`a pod needs an x86-64 or arm64 engine, but that of this node is '${name}'`);
    const archive = Readable.from([await pauseArchive(architecture)]);
    const load = async (abortSignal: AbortSignal): Promise<string> =>
      await text(await this.#engine.changes.loadImage(archive, { quiet: true, abortSignal } as object));
    const output = await this.#engine.call('load the pause image', signal, load, ENGINE_SLOW_CALL_MS);
    if (!(await this.#exists(signal)))
      throw new SwarmdError('UNAVAILABLE', `the engine did not load the pause image: ${output.trim()}`);
  }
}
