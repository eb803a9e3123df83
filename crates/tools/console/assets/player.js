// Plays a session of HTTP Live Streaming with Media Source Extensions: fragments of MP4, as they are, one behind the other.

const AHEAD_S = 20; // Loaded before it is needed.
const BEHIND_S = 60; // Kept of what was seen.
const LATE_S = 15; // A live picture that is later jumps to the newest.
const ASK_MS = 1000;

const video = document.querySelector("video[data-session]");
const said = document.querySelector("[data-said]");
const clock = document.querySelector("[data-clock]");
const clip = document.querySelector("[data-clip]");
const isLive = "live" in video.dataset;

const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
const say = (text) => { if (said.textContent !== text) said.textContent = text; };

async function load(path) {
  const answer = await fetch(`${video.dataset.session}/${path}`, { signal: AbortSignal.timeout(15000) });
  if (answer.ok) return answer;
  const why = await answer.json().catch(() => ({}));
  throw Object.assign(new Error(why.Message ?? why.message ?? answer.statusText), { status: answer.status });
}

// The segments of a playlist, with the time at which each was recorded.
function read(playlist) {
  const segments = [];
  let init, seconds, at;
  for (const line of playlist.split("\n")) {
    if (line.startsWith("#EXT-X-MAP:")) init = line.match(/URI="([^"]+)"/)[1];
    else if (line.startsWith("#EXTINF:")) seconds = parseFloat(line.slice(8));
    else if (line.startsWith("#EXT-X-PROGRAM-DATE-TIME:")) at = Date.parse(line.slice(25)) / 1000;
    else if (line && !line.startsWith("#")) segments.push({ uri: line, init, seconds, at });
  }
  return { segments, hasEnded: playlist.includes("#EXT-X-ENDLIST") };
}

// How far what is loaded reaches from a place on.
function loadedTo(place) {
  for (let range = 0; range < video.buffered.length; range += 1) {
    if (video.buffered.start(range) <= place + 0.1 && video.buffered.end(range) > place) return video.buffered.end(range);
  }
  return place;
}

// Where nothing was recorded, the picture goes on with what comes next.
function skipGap() {
  for (let range = 0; range < video.buffered.length; range += 1) {
    const start = video.buffered.start(range);
    if (start > video.currentTime && loadedTo(video.currentTime) - video.currentTime < 0.1) {
      video.currentTime = start + 0.01;
      return;
    }
  }
}

async function play() {
  const source = new MediaSource();
  video.src = URL.createObjectURL(source);
  await new Promise((resolve) => source.addEventListener("sourceopen", resolve, { once: true }));
  const master = await (await load("getHLSMasterPlaylist.m3u8")).text();
  const type = `video/mp4; codecs="${master.match(/CODECS="([^"]+)"/)[1]}"`;
  if (!MediaSource.isTypeSupported(type)) throw new Error(`This browser cannot play ${type}.`);
  const buffer = source.addSourceBuffer(type);
  const done = async (change) => {
    const changed = new Promise((resolve) => buffer.addEventListener("updateend", resolve, { once: true }));
    change();
    await changed;
  };
  let playlist = { segments: [], hasEnded: false };
  let origin, init, askedAt = 0;
  const loaded = new Set();
  for (;;) {
    if (!playlist.hasEnded && Date.now() - askedAt >= ASK_MS) {
      askedAt = Date.now();
      playlist = read(await (await load("getHLSMediaPlaylist.m3u8")).text());
      const first = isLive ? playlist.segments.at(-2) ?? playlist.segments[0] : playlist.segments[0];
      if (origin === undefined && first) {
        origin = first.at;
        buffer.timestampOffset = -origin;
        if (playlist.hasEnded) {
          const last = playlist.segments.at(-1);
          source.duration = last.at + last.seconds - origin;
          video.currentTime = Math.max(0, Number(video.dataset.at) / 1000 - origin);
        }
        clock.dataset.origin = origin;
      }
    }
    const here = video.currentTime;
    const to = loadedTo(here);
    const next = playlist.segments.find((one) => one.at - origin + one.seconds > to + 0.05 && !loaded.has(one.uri));
    if (next && next.at >= origin && to - here < AHEAD_S) {
      if (next.init !== init) {
        const head = await (await load(next.init)).arrayBuffer();
        await done(() => buffer.appendBuffer(head));
        init = next.init;
      }
      const bytes = await (await load(next.uri)).arrayBuffer();
      await done(() => buffer.appendBuffer(bytes));
      loaded.add(next.uri);
      say("");
    } else {
      await pause(200);
    }
    if (here > 2 * BEHIND_S && video.buffered.length && video.buffered.start(0) < here - 2 * BEHIND_S) {
      await done(() => buffer.remove(0, here - BEHIND_S));
      loaded.clear();
    }
    skipGap();
    const end = video.buffered.length ? video.buffered.end(video.buffered.length - 1) : 0;
    if (isLive && !video.paused && end - video.currentTime > LATE_S) video.currentTime = end - 2;
  }
}

// The clock of the camera, and the minute around what is seen.
video.addEventListener("timeupdate", () => {
  if (!clock.dataset.origin) return;
  const at = (Number(clock.dataset.origin) + video.currentTime) * 1000;
  clock.textContent = new Date(at).toISOString().replace("T", " ").slice(0, 19) + " UTC";
  const lasts = Number(clip.dataset.clip);
  const from = Math.round(isLive ? at - lasts : at - (video.currentTime * 1000) % lasts);
  const href = `${video.dataset.session}/getClip.mp4?From=${from}&To=${from + lasts}`;
  if (clip.getAttribute("href") !== href) clip.setAttribute("href", href);
});

document.querySelector("[data-timeline]")?.addEventListener("change", (event) => {
  const address = new URL(location.href);
  address.searchParams.set("at", event.target.value);
  location.assign(address);
});

(async () => {
  say("Loading video…");
  for (;;) {
    try {
      await play();
    } catch (error) {
      say(`${error.message} Retrying…`);
      if (error.status === 401) { location.reload(); return; }
      await pause(3000);
    }
  }
})();
