module.exports = require("#built/client");
