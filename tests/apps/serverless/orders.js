exports.handler = async ({ Records }) => Records.forEach(({ body }) => console.log(`received ${body}`));
